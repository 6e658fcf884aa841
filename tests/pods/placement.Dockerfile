# The tenant's workload in the pod tests. The build context is `deploy`.
FROM localhost/python
COPY local/placement.lock local/uwsgi.lock image/unlocked.txt /
RUN python3 -m venv /opt/placement \
    && /opt/placement/bin/pip install --no-cache-dir --no-deps -r /placement.lock -r /uwsgi.lock \
    && /opt/placement/bin/pip install --no-cache-dir --no-deps -r /unlocked.txt
ENV PATH=/opt/placement/bin:/usr/bin:/bin
