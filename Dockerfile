# Seatrial with its optional clients. See docs/installation.md for how to build and run the image.
ARG BASE=python:3.15-slim

FROM ${BASE} AS build
WORKDIR /source
COPY . .
RUN python3 -m venv /opt/seatrial \
    && /opt/seatrial/bin/pip install --no-cache-dir -c constraints.txt '.[chaostoolkit,evm,grpc,kubernetes,spacemesh]'

FROM ${BASE}
# e2fsprogs is for power losses and slow disks, OpenSSH for the ssh driver and for signing evidence.
RUN apt-get update \
    && apt-get install -y --no-install-recommends e2fsprogs openssh-client \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /opt/seatrial /opt/seatrial
ENV PATH=/opt/seatrial/bin:$PATH
WORKDIR /project
# No ENTRYPOINT, because CI systems start a shell in the image.
CMD ["seatrial", "--help"]
