name: notes
services:
  store:
    image: holt.local/toolbox:1
    command: [sleep]
    stop_grace_period: 1s
    volumes: ["data:/data"]
  web:
    image: holt.local/whoami:1
volumes:
  data:
    x-holt: {size: 16Mi, class: sized}
