package child

import "context"

// Lazy is a child process that starts with the first request. See Start for its fields.
type Lazy struct {
	Program, Job string
	Limits       Limits

	process *Process
}

// Send is like Process.Send, but may also return the errors of Start. The caller must call Close.
func (l *Lazy) Send(ctx context.Context, value any) (err error) {
	if l.process == nil {
		l.process, err = Start(ctx, l.Program, l.Job, l.Limits)
	}
	if err != nil {
		return err
	}
	return l.process.Send(value)
}

// Receive is like Process.Receive. Send must have succeeded.
func (l *Lazy) Receive(value any) error { return l.process.Receive(value) }

// Close stops the process, if it has started.
func (l *Lazy) Close() {
	if l.process != nil {
		l.process.Close()
	}
}

// Call runs the process for one request.
func (l *Lazy) Call(ctx context.Context, request, response any) error {
	defer l.Close()
	if err := l.Send(ctx, request); err != nil {
		return err
	}
	return l.Receive(response)
}
