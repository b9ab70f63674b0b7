# A Celery worker for the sidecar. compose.yaml uses it. To build it alone, run this in the source tree:
#   docker build -f deploy/container/worker.Dockerfile -t photos-worker .
# Your own image needs only the wheel and HARBINGER_WORKER_QUEUES. `scripts/package` builds the same wheel as the first stage.
FROM python:3.12-slim AS wheel
WORKDIR /src
COPY deploy/clients/python .
RUN pip wheel --no-deps --wheel-dir dist .

FROM python:3.12-slim
WORKDIR /app
COPY --from=wheel /src/dist wheels
RUN pip install --no-cache-dir celery wheels/harbinger_worker-*.whl
# List the queues that Harbinger orders, separated by commas.
ENV HARBINGER_WORKER_QUEUES=celery

# The example application writes its results into this folder.
COPY deploy/examples/celery/photos.py .
RUN mkdir -m 1777 photos-results
USER 65534:65534
CMD ["python", "-m", "celery", "-A", "photos", "worker", "--concurrency=4"]
