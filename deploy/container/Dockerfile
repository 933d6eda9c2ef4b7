# The container image of tkv. Build it in the root of the repository:
#
#   docker build --file deploy/container/Dockerfile --tag tikvactors:dev .

FROM --platform=$BUILDPLATFORM mcr.microsoft.com/dotnet/sdk:11.0 AS build
ARG TARGETARCH
WORKDIR /source
COPY . .
RUN dotnet publish src/Host --configuration Release --output /opt/tkv -p:RunAnalyzers=false \
      -p:TkvRuntime="linux-$(echo "$TARGETARCH" | sed s/amd64/x64/)" \
    && mkdir /volume

# This stage runs no command, so an image for another processor needs no emulator.
FROM mcr.microsoft.com/dotnet/runtime-deps:11.0
LABEL org.opencontainers.image.title="TiKvActors" org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /opt/tkv /opt/tkv
# A new volume of Docker gets the owner of this directory.
COPY --from=build --chown=1654:1654 /volume /var/lib/tikv
ENV PATH=/opt/tkv:/usr/local/bin:/usr/bin:/bin
ENV TKV_DATA=/var/lib/tikv
ENV TKV_PROBES=0.0.0.0:8559
ENV DOTNET_GCgen0size=4000000
# The user "app" of the base image. A node writes only to its volume and to /tmp.
USER 1654:1654
VOLUME /var/lib/tikv
EXPOSE 2379 2551 8558 8559 20160 20180
# The base image has no curl.
HEALTHCHECK --interval=10s --timeout=5s --start-period=5m \
  CMD ["bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/8559 && printf 'GET /ready HTTP/1.0\\r\\n\\r\\n' >&3 && grep -q '200 OK' <&3"]
ENTRYPOINT ["tkv"]
CMD ["server"]
