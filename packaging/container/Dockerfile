# One image with the three programs. Built from the top of the checkout:
#   docker build -f packaging/container/Dockerfile -t splay -t splay:0.9.0 .
FROM rust:1.100-trixie AS build
WORKDIR /src
# For `splay --version`: --build-arg SPLAY_COMMIT=$(git rev-parse --short HEAD)
ARG SPLAY_COMMIT
COPY . .
RUN cargo build --release --locked -p splay-cli -p splayd -p splay-controller \
 && mkdir /out \
 && for program in splay splayd splay-controller; do strip -o "/out/$program" "target/release/$program"; done

FROM debian:trixie-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --system --uid 10001 --home-dir /var/lib/splay splay \
 && install -d -o splay -g splay -m 700 /var/lib/splay
COPY --from=build /out/ /usr/local/bin/
USER 10001
VOLUME /var/lib/splay
EXPOSE 8443
# `splayd run ...` in place of it for a splayd.
CMD ["splay-controller", "serve", "--data", "/var/lib/splay", "--listen", "0.0.0.0:8443"]
