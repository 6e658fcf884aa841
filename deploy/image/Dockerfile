# The arguments of this image are those of `c5c3-orders`, such as `worker`, `watcher`, `run` or `doctor`. From the repository's root:
#
#   docker build -f deploy/image/Dockerfile -t REGISTRY/c5c3-orders:0.3.0 .
#
# A release pins both images by digest: --build-arg BASE=debian:bookworm-slim@sha256:... --build-arg TEMPORAL=...
ARG BASE=debian:bookworm-slim
ARG TEMPORAL=temporalio/temporal:1.9.1

FROM ${TEMPORAL} AS temporal

FROM ${BASE} AS build
RUN apt-get update && apt-get install -y --no-install-recommends python3-venv
RUN python3 -m venv /opt/c5c3
COPY deploy/image/requirements.lock /build/requirements.lock
RUN /opt/c5c3/bin/pip install --no-cache-dir --disable-pip-version-check --require-hashes --only-binary=:all: -r /build/requirements.lock
# Nothing is installed at run time.
RUN /opt/c5c3/bin/pip uninstall -y pip setuptools
COPY workflows /opt/c5c3/app/workflows
COPY activities /opt/c5c3/app/activities
COPY worker /opt/c5c3/app/worker
COPY watcher /opt/c5c3/app/watcher
COPY deploy/image/entrypoint.py /opt/c5c3/app/entrypoint.py
# Targets of the symbolic links in worker/cli.
COPY deploy/rbac /opt/c5c3/app/deploy/rbac
# The source is not installed as a package, so its version metadata and console script are written here.
COPY pyproject.toml /build/pyproject.toml
RUN version=$(sed -n 's/^version = "\(.*\)"$/\1/p' /build/pyproject.toml) \
    && mkdir /opt/c5c3/app/c5c3_orders-$version.dist-info \
    && printf 'Metadata-Version: 2.1\nName: c5c3-orders\nVersion: %s\n' "$version" > /opt/c5c3/app/c5c3_orders-$version.dist-info/METADATA
RUN printf '#!/bin/sh\nexec /opt/c5c3/bin/python -m worker.cli "$@"\n' > /opt/c5c3/bin/c5c3-orders && chmod 755 /opt/c5c3/bin/c5c3-orders
# Precompile for a faster start, because the pod's root file system is read-only.
RUN /opt/c5c3/bin/python -m compileall -q /opt/c5c3

FROM ${BASE}
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates python3 && rm -rf /var/lib/apt/lists/*
COPY --from=build /opt/c5c3 /opt/c5c3
# The server of `run`. It is linked statically, so the program of an Alpine image runs on Debian.
COPY --from=temporal /usr/local/bin/temporal /usr/local/bin/temporal
ENV PATH=/opt/c5c3/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# The user has no passwd entry. The Kubernetes client then needs HOME to start, and Temporal's server also needs USER.
ENV HOME=/ USER=c5c3 PYTHONPATH=/opt/c5c3/app PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1
USER 65532:65532
ENTRYPOINT ["/opt/c5c3/bin/python", "/opt/c5c3/app/entrypoint.py"]
CMD ["worker"]
