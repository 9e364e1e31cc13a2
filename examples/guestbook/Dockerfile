FROM docker.io/library/python:3-slim
WORKDIR /app
COPY requirements.txt .
RUN python3 -m pip install --no-cache-dir -r requirements.txt
# The code is copied last, so that changing it rebuilds only one layer.
COPY app.py .
USER 65534
CMD ["python3", "app.py"]
