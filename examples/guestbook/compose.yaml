# A web application and its database. To deploy it, run: holt deploy examples/guestbook
services:
  web:
    build: .
    environment:
      DB_HOST: db
      DB_PASSWORD: ${DB_PASSWORD:?choose a password for the database}
    depends_on:
      db:
        condition: service_healthy
    healthcheck:
      test: [CMD, python3, -c, "import socket; socket.create_connection(('127.0.0.1', 8000))"]
      interval: 2s
    x-holt:
      host: ${SITE:?name a host that points to the nodes}
      port: 8000

  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD}
      PGDATA: /var/lib/postgresql/data/guestbook
    volumes:
      - data:/var/lib/postgresql/data
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres]
      interval: 2s
      start_period: 1m

volumes:
  data:
