//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// patience bounds every wait, as a guard against hangs. Even a busy machine needs far less.
const patience = 3 * time.Minute

// eventually calls check until it returns nil. It polls because it observes other processes, which send no events. The
// interval grows, because most checks start a process, and parallel tests need the CPU.
func eventually(t testing.TB, what string, check func() error) {
	t.Helper()
	for start := time.Now(); ; time.Sleep(min(25*time.Millisecond+time.Since(start)/4, time.Second)) {
		err := check()
		if err == nil {
			return
		}
		if time.Since(start) > patience {
			t.Fatalf("%s: not within %s: %v", what, patience, err)
		}
	}
}

// awaitOutput repeats a command until it succeeds and one line of its output contains all the parts.
func (c *cluster) awaitOutput(t testing.TB, command []string, parts ...string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%v prints %q", command, parts), func() error {
		out, err := c.run(command[0], command[1:]...)
		if err != nil {
			return err
		}
		return findLine(out, parts...)
	})
}

// awaitReadyPods waits until there are exactly n Pods, and all are Ready.
func (c *cluster) awaitReadyPods(t testing.TB, n int) {
	t.Helper()
	eventually(t, fmt.Sprint(n, " Pods Ready"), func() error {
		pods, err := c.tryPods()
		if err != nil {
			return err
		}
		ready := 0
		for _, p := range pods {
			if p.Ready && !p.Deleted {
				ready++
			}
		}
		if ready != n || len(pods) != n {
			return fmt.Errorf("%d of %d Pods are Ready: %+v", ready, len(pods), pods)
		}
		return nil
	})
}

// condition is a condition of any object.
type condition struct {
	Type, Status, Message string
	LastHeartbeatTime     time.Time // only of nodes
}

// condition returns a condition of an object, or the zero value if the object does not have it.
func (c *cluster) condition(t testing.TB, kind, name, conditionType string) condition {
	t.Helper()
	var object struct {
		Status struct{ Conditions []condition }
	}
	if err := json.Unmarshal([]byte(c.mainstay(t, "get", kind, name, "-o", "json")), &object); err != nil {
		t.Fatal(err)
	}
	for _, found := range object.Status.Conditions {
		if found.Type == conditionType {
			return found
		}
	}
	return condition{}
}

// awaitCondition waits until a condition of an object is True, and returns it.
func (c *cluster) awaitCondition(t testing.TB, kind, name, conditionType string) (found condition) {
	t.Helper()
	eventually(t, kind+" "+name+" has the condition "+conditionType, func() error {
		if found = c.condition(t, kind, name, conditionType); found.Status != "True" {
			return fmt.Errorf("it is %+v", found)
		}
		return nil
	})
	return found
}

// awaitStatus waits until the output of `mainstay status` matches a regular expression, wherever its lines break.
func (c *cluster) awaitStatus(t testing.TB, pattern string) {
	t.Helper()
	eventually(t, "status matches "+pattern, func() error {
		out, err := c.try("status") // it fails as long as anything is not ready
		if !regexp.MustCompile(pattern).MatchString(oneLine(out)) {
			return errors.Join(errors.New(out), err)
		}
		return nil
	})
}

// oneLine replaces each run of white space by one space.
func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// findLine returns an error unless some line of text contains all the parts.
func findLine(text string, parts ...string) error {
	for line := range strings.Lines(text) {
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) }) {
			return nil
		}
	}
	return fmt.Errorf("no line contains %q:\n%s", parts, text)
}
