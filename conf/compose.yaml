# Three nodes on one machine, for Docker Compose 2.23.1 or newer. manual/containers.md explains this file.
name: mailraft

x-node: &node
  image: mailraft # your build of the Dockerfile
  restart: unless-stopped
  mem_limit: 1g # max_memory_bytes follows this limit
  environment:
    MAILRAFT_PASSWORD: ${MAILRAFT_PASSWORD:?put a password for clients into the file .env}
    MAILRAFT_SECRET: ${MAILRAFT_SECRET:?put a secret for the nodes into the file .env}
  configs:
    - {source: cluster, target: /etc/mailraft/mailraft.json}
  healthcheck: # a node without a leader does not answer PONG
    test: [CMD-SHELL, 'REDISCLI_AUTH=$$MAILRAFT_PASSWORD redis-cli PING | grep -x PONG']
    interval: 5s
    start_period: 1m

services:
  raft1:
    <<: *node
    command: [--id, "1"]
    volumes: [raft1:/var/lib/mailraft]
    ports: [127.0.0.1:6381:6379]
  raft2:
    <<: *node
    command: [--id, "2"]
    volumes: [raft2:/var/lib/mailraft]
    ports: [127.0.0.1:6382:6379]
  raft3:
    <<: *node
    command: [--id, "3"]
    volumes: [raft3:/var/lib/mailraft]
    ports: [127.0.0.1:6383:6379]

volumes:
  raft1:
  raft2:
  raft3:

configs:
  cluster:
    content: |
      {
          "data_dir": "/var/lib/mailraft",
          "history_ms": 86400000,
          "refuse_without_leader": true,
          "requirepass": {"env": "MAILRAFT_PASSWORD"},
          "cluster": {
              "name": "mailraft",
              "secret": {"env": "MAILRAFT_SECRET"},
              "members": [
                  {"id": 1, "peer": "raft1:7101", "client": "raft1:6379", "admin": "raft1:8101",
                   "sentinel": "raft1:26379"},
                  {"id": 2, "peer": "raft2:7101", "client": "raft2:6379", "admin": "raft2:8101",
                   "sentinel": "raft2:26379"},
                  {"id": 3, "peer": "raft3:7101", "client": "raft3:6379", "admin": "raft3:8101",
                   "sentinel": "raft3:26379"}
              ]
          },
          "listen": {"peer": "0.0.0.0:7101", "client": "0.0.0.0:6379", "operator": "0.0.0.0:6380",
                     "admin": "0.0.0.0:8101", "sentinel": "0.0.0.0:26379"}
      }
