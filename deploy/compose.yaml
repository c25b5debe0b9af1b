# Three members for trials, without TLS or rights. See docs/operate/containers.md.
x-member: &member
  image: localhost/replog:latest
  read_only: true
  stop_grace_period: 30s
  entrypoint:
    - replogd
    - --insecure
    - --cluster=1=replog-1:7400,2=replog-2:7400,3=replog-3:7400
    - --dir=/var/lib/replog
    - --listen=[::]:7400
    - --http=[::]:7450
    - --http-log-names=on
    - --kafka-listen=[::]:9092,containers=[::]:19092

services:
  replog-1:
    <<: *member
    command: ["--id=1", "--kafka-advertise=127.0.0.1:9092"]
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:7451:7450"]
    volumes: ["data-1:/var/lib/replog"]
  replog-2:
    <<: *member
    command: ["--id=2", "--kafka-advertise=127.0.0.1:9093"]
    ports: ["127.0.0.1:9093:9092", "127.0.0.1:7452:7450"]
    volumes: ["data-2:/var/lib/replog"]
  replog-3:
    <<: *member
    command: ["--id=3", "--kafka-advertise=127.0.0.1:9094"]
    ports: ["127.0.0.1:9094:9092", "127.0.0.1:7453:7450"]
    volumes: ["data-3:/var/lib/replog"]
  # Creates the cluster, unless it exists. In production, that would hide the loss of all volumes.
  init:
    image: localhost/replog:latest
    entrypoint: [replog, "--endpoints=replog-1:7400", "--timeout=60000"]
    command: [init]
    depends_on: [replog-1, replog-2, replog-3]

volumes:
  data-1:
  data-2:
  data-3:
