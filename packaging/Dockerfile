# The image has the static binary, the public CA certificates and two empty directories. Its build context is dist/:
#
#   make dist TARGETS=linux/amd64
#   docker build -f packaging/Dockerfile -t kvnode:local dist
#
# On an Arm machine, use linux/arm64. There is no shell. The user 65532 must be able to write to /data
# and /tmp. A restore needs room for the whole backup in /tmp; if that is a tmpfs, set --max-memory lower by that much.

# There is no mkdir to run, so WORKDIR creates the directories. A restore needs /tmp.
FROM scratch AS files
WORKDIR /image/data
WORKDIR /image/tmp
# --chmod would also apply to the directories that COPY creates.
WORKDIR /config/ssl/certs
COPY --chmod=644 ca-certificates.crt .

FROM scratch
ARG TARGETARCH
LABEL org.opencontainers.image.title="kvnode" \
      org.opencontainers.image.description="A distributed key-value store" \
      org.opencontainers.image.licenses="MIT"
COPY --from=files --chown=65532:65532 /image/ /
COPY --from=files /config/ /etc/
COPY --chmod=755 kvnode-linux-${TARGETARCH} /usr/bin/kvnode
ENV PATH=/usr/bin
# Kubernetes can check runAsNonRoot only if the user is a number.
USER 65532:65532
EXPOSE 7070 6222 6379
ENTRYPOINT ["kvnode"]
# The name is fixed because the default, the host name, changes with each container.
# This command starts only with KVNODE_USERS or KVNODE_INSECURE; see docs/operations/containers.md.
CMD ["start", "--name=kvnode", "--http=0.0.0.0:7070", "--data=/data"]
