# An image for Spark's executors on Kubernetes. It has not been built or run.
# PYTHON, SPARK and PACKAGES must match the driver; see docs/sweeps.md.
ARG PYTHON=3.15
ARG SPARK=4.3.0

# Spark's own image has too old a Python, so only Spark and its entry point are taken from it.
FROM apache/spark:${SPARK} AS spark

FROM python:${PYTHON}-trixie
RUN apt-get update \
    && apt-get install -y --no-install-recommends default-jre-headless tini \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 185 --create-home spark
COPY --from=spark /opt/spark /opt/spark
COPY --from=spark /opt/entrypoint.sh /opt/
ENV SPARK_HOME=/opt/spark JAVA_HOME=/usr/lib/jvm/default-java

ARG SPARK
# The driver's NumPy and PyArrow, as NAME==VERSION, and any library that a model needs.
ARG PACKAGES
COPY . /src
RUN ROAMCHECK_EXTENSION=required pip install --no-cache-dir '/src[spark]' "pyspark==${SPARK}" ${PACKAGES}

USER 185
WORKDIR /opt/spark/work-dir
ENTRYPOINT ["/opt/entrypoint.sh"]
