# Three nodes on one machine, of the image that Dockerfile makes. The steps: docs/operate/containers.md#docker-compose
x-node: &node
  image: rotunda
  # Without a limit, each node sizes itself for the whole machine. A new node takes a core for each GiB.
  mem_limit: 1g
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  stop_grace_period: 30s
  restart: unless-stopped
  secrets: [rotunda, ca.pem, ca.key]
  # `docker compose up --wait NAME` returns when the node holds all its rows, and the next one may go.
  healthcheck:
    # One string, because podman-compose quotes a list wrongly.
    test: >-
      NODE_EXTRA_CA_CERTS=/run/secrets/ca.pem
      node -e "fetch((process.env.ROTUNDA_TLS ? 'https' : 'http') + '://127.0.0.1:7400/health/settled').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"
    interval: 5s
    timeout: 5s
    start_period: 24h
x-settings: &settings
  ROTUNDA_SECRET_FILE: /run/secrets/rotunda
  ROTUNDA_JOIN: a:7500,b:7500,c:7500
  # From the file .env. It has no default, since TLS would cut off the clients of a cluster that ran without it.
  ROTUNDA_TLS: ${ROTUNDA_TLS?write ROTUNDA_TLS=auto into .env for TLS, or ROTUNDA_TLS= to go on without it. See docs/operate/containers.md}
  # For commands that are run in a container.
  ROTUNDA_URL: https://localhost:7400,http://localhost:7400
  ROTUNDA_CA: /run/secrets/ca.pem
services:
  a:
    <<: *node
    environment: { <<: *settings, ROTUNDA_NAME: a, ROTUNDA_ADVERTISE: 'a:7400', ROTUNDA_PEER_ADVERTISE: 'a:7500' }
    volumes: ['data-a:/data']
    ports: ['127.0.0.1:7400:7400']
  b:
    <<: *node
    environment: { <<: *settings, ROTUNDA_NAME: b, ROTUNDA_ADVERTISE: 'b:7400', ROTUNDA_PEER_ADVERTISE: 'b:7500' }
    volumes: ['data-b:/data']
    ports: ['127.0.0.1:7401:7400']
  c:
    <<: *node
    environment: { <<: *settings, ROTUNDA_NAME: c, ROTUNDA_ADVERTISE: 'c:7400', ROTUNDA_PEER_ADVERTISE: 'c:7500' }
    volumes: ['data-c:/data']
    ports: ['127.0.0.1:7402:7400']
secrets:
  rotunda: { file: ./secret }
  # Each node issues its own certificate from this CA, and renews it.
  ca.pem: { file: ./ca.pem }
  ca.key: { file: ./ca.key }
# Compose mistakes a one-letter name for a Windows drive.
volumes: { data-a: {}, data-b: {}, data-c: {} }
