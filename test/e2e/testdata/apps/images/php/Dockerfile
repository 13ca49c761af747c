FROM frameworks:1
RUN mkdir -p /run/php /usr/local/etc/php-fpm.d && ln -s /usr/sbin/php-fpm8.2 /usr/local/bin/php-fpm \
 && echo 'include=/usr/local/etc/php-fpm.d/*.conf' >>/etc/php/8.2/fpm/php-fpm.conf
COPY docker.conf /usr/local/etc/php-fpm.d/
WORKDIR /var/www/html
EXPOSE 9000
STOPSIGNAL SIGQUIT
CMD ["php-fpm"]
