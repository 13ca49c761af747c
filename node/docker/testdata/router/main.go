// Router stands in for `mainstay router` in tests: it opens a privileged port and records how it was called.
package main

import (
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

func main() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	listener, err := net.Listen("tcp", "127.0.0.1:80")
	if err != nil {
		panic(err)
	}
	args := strings.Join(os.Args[1:], " ")
	if err := os.WriteFile("/router/called", []byte(args), 0o600); err != nil {
		panic(err)
	}
	<-stop
	listener.Close()
}
