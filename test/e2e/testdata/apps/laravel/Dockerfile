FROM php:8.2-fpm AS assets
WORKDIR /app
COPY bin/build-assets bin/
COPY resources/css resources/css
COPY resources/js resources/js
RUN bin/build-assets

FROM php:8.2-fpm AS app
WORKDIR /var/www/html
COPY docker/php-fpm.conf /usr/local/etc/php-fpm.d/zz-app.conf
COPY --chmod=755 docker/entrypoint.sh /usr/local/bin/
COPY --chown=www-data:www-data . .
COPY --from=assets /app/public/build public/build
RUN mkdir -p bootstrap/cache storage/app storage/framework/views storage/framework/sessions storage/logs \
 && chown -R www-data:www-data bootstrap/cache storage
ENTRYPOINT ["entrypoint.sh"]
CMD ["php-fpm"]

FROM nginx:1.22 AS web
COPY docker/nginx.conf /etc/nginx/conf.d/default.conf
COPY public /var/www/html/public
COPY --from=assets /app/public/build /var/www/html/public/build
