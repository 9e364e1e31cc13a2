name: shop
services:
  store:
    image: holt.local/toolbox:1
    command: [sleep, "${SECONDS_TO_SLEEP}"]
    stop_grace_period: 1s
    environment:
      PASSWORD: ${PASSWORD}
    healthcheck:
      test: [CMD, toolbox, write, /data/password, "${PASSWORD}"]
      interval: 1s
    volumes: ["data:/data", "./settings.txt:/settings.txt:ro"]
  wiki:
    image: holt.local/whoami:1
    expose: [8080]
    x-holt: {sleep: 1s}
volumes:
  data:
