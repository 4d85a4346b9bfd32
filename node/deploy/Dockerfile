# An example image. It has not been built or run. Its build context is the root of the repository.
FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --release --locked -p quorumscope --features extras

FROM debian:bookworm-slim
COPY --from=build /source/target/release/quorumscope /usr/local/bin/quorumscope
USER 65534:65534
ENTRYPOINT ["quorumscope"]
