# One stepd on SQLite, at https://localhost:7711. See docs/operating/containers.md.
services:
  stepd:
    image: ${STEPD_IMAGE:-stepd}
    pull_policy: ${STEPD_PULL_POLICY:-never}  # The image is your own build.
    environment:
      STEPD_ADMIN_TOKEN: ${STEPD_ADMIN_TOKEN:?set it to the output of openssl rand -hex 32}
      STEPD_CONFIG_WEBHOOKS__LISTEN: tcp:0.0.0.0:7712  # Put a proxy with HTTPS in front of it.
    ports: ["127.0.0.1:7711:7711", "127.0.0.1:7712:7712"]
    volumes: ["state:/var/lib/stepd"]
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

volumes:
  state:
