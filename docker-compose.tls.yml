# Gives each node of docker-compose.cluster.yml its certificate, and no other's: docs/cluster.md.
# Set RAFT_TLS=required in .env. A node then refuses to start if this file is left out.
services:
  node-1:
    environment: {RAFT_TLS_DIR: /certs}
    volumes: ["./certs/node-1:/certs:ro"]
  node-2:
    environment: {RAFT_TLS_DIR: /certs}
    volumes: ["./certs/node-2:/certs:ro"]
  node-3:
    environment: {RAFT_TLS_DIR: /certs}
    volumes: ["./certs/node-3:/certs:ro"]
