# In the top folder: docker build -f conf/Dockerfile -t mailraft .
FROM gcc:16-trixie AS build
COPY . /src
RUN make -C /src deb

FROM debian:trixie-slim AS installed
COPY --from=build /src/.build/deb/mailraft_*.deb /tmp/
# The user gets a fixed id, because volumes outlive images. The image of Redis has the same.
RUN groupadd -r -g 999 mailraft && useradd -r -u 999 -g 999 mailraft
RUN apt-get update && apt-get install -y /tmp/mailraft_*.deb redis-tools && rm -r /var/lib/apt/lists/*
# A user that the image does not know, as on OpenShift, has the group 0.
RUN install -d -o mailraft -g 0 -m 770 /data /var/lib/mailraft /var/lib/redis /var/lib/valkey \
    /bitnami/redis/data /bitnami/valkey/data && chmod 755 /etc/mailraft
COPY conf/entrypoint.sh /usr/local/bin/mailraft-entrypoint
RUN cd /usr/local/bin && chmod 755 mailraft-entrypoint && \
    for name in redis-server valkey-server valkey-cli docker-entrypoint.sh mailraft mailraft-check; do \
        ln -s mailraft-entrypoint $name; done && \
    for folder in /opt/bitnami/scripts/redis /opt/bitnami/scripts/valkey; do \
        mkdir -p $folder && ln -s $PWD/mailraft-entrypoint $folder/run.sh; done
# /data is no VOLUME, so that the entry point can see whether the user has mounted one there.
VOLUME /var/lib/mailraft
WORKDIR /data
EXPOSE 6379
ENTRYPOINT ["mailraft-entrypoint"]

# --target drop-in starts as root, as the image of Redis does. It gives the data to our user, who then runs the server.
FROM installed AS drop-in
# With these variables, that also happens if mailraftd is started without the entry point.
ENV MAILRAFT_RUN_AS=mailraft MAILRAFT_CHECK_PROGRAM=/usr/local/bin/mailraft-check

# The default image. Pods with runAsNonRoot need a numeric user.
FROM installed
USER 999:999
