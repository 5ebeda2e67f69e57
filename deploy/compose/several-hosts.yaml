# Two hosts on PostgreSQL, at https://localhost:7711 and :7712. See docs/operating/containers.md.
x-environment: &environment
  STEPD_ADMIN_TOKEN: ${STEPD_ADMIN_TOKEN:?set it to the output of openssl rand -hex 32}
  STEPD_CONFIG_STORE__URL: postgresql://stepd:${POSTGRES_PASSWORD}@postgres/stepd
  STEPD_CONFIG_WEBHOOKS__LISTEN: tcp:0.0.0.0:7712  # Put a proxy with HTTPS in front of it.

x-host: &host
  image: ${STEPD_IMAGE:-stepd}
  pull_policy: ${STEPD_PULL_POLICY:-never}  # The image is your own build.
  depends_on: [postgres]
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    test: [CMD, stepctl, health, ready]
    interval: 10s
    start_period: 30s
  restart: unless-stopped
  stop_grace_period: 30s  # This must be longer than stop_grace (25 s).

services:
  stepd-1:
    <<: *host
    hostname: stepd-1
    environment: {<<: *environment, STEPD_TLS_NAMES: stepd-1}
    ports: ["127.0.0.1:7711:7711", "127.0.0.1:7721:7712"]
    volumes: ["state-1:/var/lib/stepd"]
  stepd-2:
    <<: *host
    hostname: stepd-2
    environment: {<<: *environment, STEPD_TLS_NAMES: stepd-2}
    ports: ["127.0.0.1:7712:7711", "127.0.0.1:7722:7712"]
    volumes: ["state-2:/var/lib/stepd"]
  postgres:
    image: postgres:15
    environment:
      POSTGRES_USER: stepd
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?set it to the output of openssl rand -hex 32}
    volumes: ["postgres:/var/lib/postgresql/data"]
    restart: unless-stopped

volumes:
  state-1:
  state-2:
  postgres:
