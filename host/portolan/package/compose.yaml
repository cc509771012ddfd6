# A group of three on one machine. docs/install.md describes it.
#
#   docker compose up --detach
#   docker compose exec member-1 portolan status
name: portolan

x-member: &member
  image: ${PORTOLAN_IMAGE:-localhost/portolan:0.6.0-dev}
  entrypoint: [/usr/bin/start-member]
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    test: [CMD, portolan, member, list]
    interval: 10s
    start_period: 1m

# Every option of the daemon is a variable, too: `portolan config show --default` describes them.
x-environment: &environment
  MEMBERS: member-1 member-2 member-3
  FOUNDER: member-1
  SHARE_SECRETS: "yes"
  PORTOLAN_LISTEN: 0.0.0.0:8420
  PORTOLAN_DNS_LISTEN: 0.0.0.0:8453
  PORTOLAN_SENTINEL_LISTEN: 0.0.0.0:26379
  PORTOLAN_BACKUP_DIRECTORY: /var/backups/portolan
  PORTOLAN_ACCESS_ADMIN_TOKEN_FILE: /var/lib/portolan-shared/admin-token
  # For the command line in the containers.
  PORTOLAN_TOKEN_FILE: /var/lib/portolan-shared/admin-token
  PORTOLAN_CA: /var/lib/portolan-shared/ca.crt

services:
  member-1:
    <<: *member
    environment:
      <<: *environment
      MEMBER: member-1
      PORTOLAN_ADVERTISE: member-1:8420
      PORTOLAN_SERVER: https://member-1:8420
    volumes: ["data-1:/var/lib/portolan", "backups-1:/var/backups/portolan", "shared:/var/lib/portolan-shared"]
    ports: ["127.0.0.1:8420:8420", "127.0.0.1:8453:8453/udp", "127.0.0.1:8453:8453/tcp"]
  member-2:
    <<: *member
    environment:
      <<: *environment
      MEMBER: member-2
      PORTOLAN_ADVERTISE: member-2:8420
      PORTOLAN_SERVER: https://member-2:8420
    volumes: ["data-2:/var/lib/portolan", "backups-2:/var/backups/portolan", "shared:/var/lib/portolan-shared"]
  member-3:
    <<: *member
    environment:
      <<: *environment
      MEMBER: member-3
      PORTOLAN_ADVERTISE: member-3:8420
      PORTOLAN_SERVER: https://member-3:8420
    volumes: ["data-3:/var/lib/portolan", "backups-3:/var/backups/portolan", "shared:/var/lib/portolan-shared"]

volumes:
  data-1:
  data-2:
  data-3:
  backups-1:
  backups-2:
  backups-3:
  shared:
