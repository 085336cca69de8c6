# Builds Rotunda from a checkout, for amd64 or arm64: docker build --tag rotunda --file examples/deployment/Dockerfile .
# The image needs no root, and writes to /data and /tmp alone.

# All stages are of one Debian release, because the core needs the glibc that it was built with.
FROM rust:1.100-slim-bookworm AS rust

# This image has the C++ compiler, make and Python that RocksDB needs on arm64.
FROM node:26-bookworm AS build
COPY --from=rust /usr/local/cargo /usr/local/cargo
COPY --from=rust /usr/local/rustup /usr/local/rustup
ENV CARGO_HOME=/usr/local/cargo RUSTUP_HOME=/usr/local/rustup PATH=/usr/local/cargo/bin:$PATH
WORKDIR /source
COPY package.json package-lock.json .npmrc ./
RUN npm ci --no-audit
COPY . .
RUN npm run pack

FROM node:26-bookworm-slim
COPY --from=build /source/dist/package/rotunda-*.tgz /tmp/
RUN npm install --global --no-audit --no-fund /tmp/rotunda-*.tgz \
 && rm -rf /tmp/rotunda-*.tgz /root/.npm \
 && install --directory --owner=node --group=node /data
USER node
VOLUME /data
EXPOSE 7400 7500
ENV ROTUNDA_DATA=/data ROTUNDA_LISTEN=0.0.0.0:7400 ROTUNDA_PEER_LISTEN=0.0.0.0:7500
# A node that speaks TLS answers this, too: with a 400.
HEALTHCHECK --interval=10s --timeout=3s --start-period=60s --retries=6 \
  CMD ["node", "-e", "fetch('http://127.0.0.1:7400/health/live').then((answer) => process.exit(answer.status < 500 ? 0 : 1), () => process.exit(1))"]
# The flags keep a node fast: docs/reference/platforms.md#nodejs
ENTRYPOINT ["node", "--no-memory-reducer", "--heap-growing-percent=400", "--no-allocation-site-pretenuring", "--expose-gc", "/usr/local/bin/rotunda"]
# A new node requires tokens anyway. The flag lets it start on the volume of an earlier release.
CMD ["start", "--require-auth"]
