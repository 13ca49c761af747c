FROM ruby:3.1-slim AS base
WORKDIR /rails
ENV RAILS_ENV=production RAILS_LOG_TO_STDOUT=1 RAILS_SERVE_STATIC_FILES=1

FROM base AS build
COPY Gemfile ./
RUN bundle install --local
COPY . .
RUN SECRET_KEY_BASE=dummy ./bin/rails assets:precompile

FROM base
COPY --from=build /rails /rails
RUN useradd rails --create-home && mkdir -p log storage tmp/pids && chown -R rails:rails db log storage tmp
USER rails:rails
ENTRYPOINT ["/rails/bin/docker-entrypoint"]
EXPOSE 3000
CMD ["./bin/rails", "server"]
