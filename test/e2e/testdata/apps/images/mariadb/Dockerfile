FROM frameworks:1
RUN sed -i '/^bind-address/d' /etc/mysql/mariadb.conf.d/50-server.cnf \
 && printf '[mariadbd]\nskip-name-resolve\ninnodb-log-file-size=16M\n' >/etc/mysql/mariadb.conf.d/99-docker.cnf
COPY entrypoint /usr/local/bin/
VOLUME /var/lib/mysql
EXPOSE 3306
ENTRYPOINT ["entrypoint"]
CMD ["mariadbd"]
