# The project that the old release deploys in TestUpgradeCommand.
name: shop
services:
  web:
    image: holt.local/whoami:1
    ports: ["8090:8080"]
  store:
    image: holt.local/toolbox:1
    command: [sleep, "${SECONDS_TO_SLEEP}"]
    stop_grace_period: 1s
    healthcheck:
      test: [CMD, toolbox, write, /data/password, "${PASSWORD}"]
      interval: 2s
    volumes: ["data:/data"]
volumes:
  data:
