FROM postgres:15
COPY . /app
ENV PGHOST=db PGUSER=postgres
ENTRYPOINT []
