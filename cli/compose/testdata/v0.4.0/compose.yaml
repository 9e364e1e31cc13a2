name: shop
services:
  cache:
    image: redis
    restart: always
    command: serve --password ${PW} '$$(date)'
    working_dir: /home/${PW}
    environment: {TYPED: $$(date), FILLED: "${PW}"}
    labels: {team: a}
    healthcheck: {test: "ping ${PW}"}
    pre_stop: [{command: [save, $$$$, "${PW}"]}]
    configs: [settings, shared]
  plain: {image: redis, command: [serve], environment: {TYPED: a}}
configs:
  settings: {content: "password hunter2"}
  shared: {external: true}
