FROM scratch
COPY version /
RUN sleep 10; exit ${site.exit}
