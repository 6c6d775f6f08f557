# In the top folder: docker build -f conf/Dockerfile -t mailraft .
FROM debian:bookworm-slim AS build
COPY . /src
RUN apt-get update && apt-get install -y make && make -C /src deb

FROM debian:bookworm-slim
COPY --from=build /src/.build/deb/mailraft_*.deb /tmp/
# The user gets a fixed id, because volumes outlive images.
RUN groupadd -r -g 999 mailraft && useradd -r -u 999 -g 999 mailraft
RUN apt-get update && apt-get install -y /tmp/mailraft_*.deb && rm -r /var/lib/apt/lists/*
USER 999:999
VOLUME /var/lib/mailraft
ENTRYPOINT ["mailraftd", "/etc/mailraft/mailraft.json"]
