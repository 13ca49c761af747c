FROM frameworks:1
RUN rm -f /etc/nginx/sites-enabled/* && ln -sf /dev/stderr /var/log/nginx/error.log
EXPOSE 80
STOPSIGNAL SIGQUIT
CMD ["nginx", "-g", "daemon off;"]
