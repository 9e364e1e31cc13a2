FROM docker.io/library/python:3-slim
WORKDIR /app
COPY requirements.txt .
RUN python3 -m pip install --no-cache-dir -r requirements.txt
# The code comes last, so a change of it makes one new layer.
COPY app.py .
USER 65534
CMD ["python3", "app.py"]
