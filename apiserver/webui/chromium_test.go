//go:build browser

package webui_test

import (
	"bufio"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

var pictures = flag.String("pictures", "", "write screenshots to this `directory`")

// testTimeout is how long the browser may take for anything. It only ends tests that would hang.
const testTimeout = 4 * time.Minute

type params = map[string]any

// browser is one tab of a headless Chromium, driven by the DevTools protocol over a pair of pipes.
type browser struct {
	t         *testing.T
	commands  *os.File
	responses *os.File
	reader    *bufio.Reader
	session   string
	lastID    int
	errors    []string // uncaught exceptions and violations of the Content-Security-Policy
}

// startBrowser starts a browser that accepts the server's certificate and can reach no other host.
func startBrowser(t *testing.T, server *httptest.Server) *browser {
	itsIn, commands, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	responses, itsOut, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	key := sha256.Sum256(server.Certificate().RawSubjectPublicKeyInfo)
	cmd := exec.Command("chromium", "--headless", "--remote-debugging-pipe", "--user-data-dir="+t.TempDir(),
		"--no-sandbox", // it does not start as root otherwise
		"--disable-gpu", "--disable-background-networking", "--disable-component-update", "--no-proxy-server",
		"--host-resolver-rules=MAP ops.example.com 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		"--ignore-certificate-errors-spki-list="+base64.StdEncoding.EncodeToString(key[:]))
	cmd.ExtraFiles = []*os.File{itsIn, itsOut}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: `make browser-test` installs Chromium", err)
	}
	itsIn.Close()
	itsOut.Close()
	b := &browser{
		t:         t,
		commands:  commands,
		responses: responses,
		reader:    bufio.NewReader(responses),
	}
	t.Cleanup(func() { b.stop(cmd) })
	var tab struct{ TargetID, SessionID string }
	b.call("Target.createTarget", params{"url": "about:blank"}, &tab)
	b.call("Target.attachToTarget", params{"targetId": tab.TargetID, "flatten": true}, &tab)
	b.session = tab.SessionID
	b.call("Runtime.enable", nil, nil)
	b.call("Log.enable", nil, nil)
	return b
}

func (b *browser) stop(cmd *exec.Cmd) {
	b.commands.Close() // makes it exit
	kill := time.AfterFunc(testTimeout, func() { _ = cmd.Process.Kill() })
	defer kill.Stop()
	_ = cmd.Wait()
	b.responses.Close()
	for _, text := range b.errors {
		b.t.Errorf("the browser reported %s", text)
	}
}

// call sends a command and decodes its result into out, unless that is nil.
func (b *browser) call(method string, args params, out any) {
	b.t.Helper()
	b.lastID++
	command := params{"id": b.lastID, "method": method}
	if args != nil {
		command["params"] = args
	}
	if b.session != "" {
		command["sessionId"] = b.session
	}
	encoded, _ := json.Marshal(command)
	if _, err := b.commands.Write(append(encoded, 0)); err != nil {
		b.t.Fatalf("%s: %v", method, err)
	}
	result, err := b.await()
	if err == nil && out != nil {
		err = json.Unmarshal(result, out)
	}
	if err != nil {
		b.t.Fatalf("%s %v: %v", method, args, err)
	}
}

// await returns the result of the last command, and records the errors that the page reports until then.
func (b *browser) await() (json.RawMessage, error) {
	_ = b.responses.SetReadDeadline(time.Now().Add(testTimeout))
	for {
		raw, err := b.reader.ReadBytes(0)
		if err != nil {
			return nil, err
		}
		var message struct {
			ID            int
			Method        string
			Params        struct{ Entry struct{ Source string } }
			Result, Error json.RawMessage
		}
		if err := json.Unmarshal(raw[:len(raw)-1], &message); err != nil {
			return nil, err
		}
		switch {
		case message.Method == "Runtime.exceptionThrown" || message.Params.Entry.Source == "security":
			b.errors = append(b.errors, string(raw))
		case message.ID == b.lastID && message.Error != nil:
			return nil, fmt.Errorf("refused: %s", message.Error)
		case message.ID == b.lastID:
			return message.Result, nil
		}
	}
}

// eval returns the value of a JavaScript expression.
func (b *browser) eval(expression string) any {
	b.t.Helper()
	var response struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	b.call("Runtime.evaluate", params{"expression": expression, "awaitPromise": true, "returnByValue": true}, &response)
	if response.ExceptionDetails != nil {
		b.t.Fatalf("%s: %s", expression, response.ExceptionDetails)
	}
	return response.Result.Value
}

func (b *browser) want(expression string, want any) {
	b.t.Helper()
	if got := b.eval(expression); got != want {
		b.t.Errorf("%s = %v, want %v", expression, got, want)
	}
}

// open loads an address as a new document.
func (b *browser) open(address string) {
	b.call("Page.navigate", params{"url": "about:blank"}, nil)
	b.awaitDocument(true)
	b.call("Page.navigate", params{"url": address}, nil)
	b.awaitDocument(false)
}

// awaitDocument is needed because Page.navigate may return while scripts still run in the old document.
func (b *browser) awaitDocument(isBlank bool) {
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		var page struct {
			FrameTree struct{ Frame struct{ URL string } }
		}
		b.call("Page.getFrameTree", nil, &page)
		if (page.FrameTree.Frame.URL == "about:blank") == isBlank {
			return
		}
	}
	b.t.Fatal("the browser has not left the old document")
}

// waitForText waits until the page shows a text.
func (b *browser) waitForText(text string) {
	b.t.Helper()
	b.eval(fmt.Sprintf(`new Promise((resolve, reject) => {
		const check = () => document.body?.innerText.includes(%q) && resolve();
		new MutationObserver(check).observe(document, {subtree: true, childList: true, characterData: true});
		setTimeout(() => reject(document.body.innerText), %d);
		check();
	})`, text, testTimeout.Milliseconds()/2))
}

// press presses and releases a key. text is what the key types, if anything.
func (b *browser) press(key string, code int, text string) {
	b.call("Input.dispatchKeyEvent",
		params{"type": "keyDown", "key": key, "windowsVirtualKeyCode": code, "text": text}, nil)
	b.call("Input.dispatchKeyEvent", params{"type": "keyUp", "key": key, "windowsVirtualKeyCode": code}, nil)
}

// screen sets the size of the window, and the color scheme: light or dark.
func (b *browser) screen(width, height int, scheme string) {
	b.call("Emulation.setDeviceMetricsOverride",
		params{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
	b.call("Emulation.setScrollbarsHidden", params{"hidden": true}, nil)
	b.call("Emulation.setEmulatedMedia",
		params{"features": []params{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// inspect checks what must hold in every view, and takes a picture if the flag asks for it.
func (b *browser) inspect(name string) {
	b.t.Helper()
	b.want(`document.documentElement.scrollWidth <= innerWidth`, true)
	b.want(`document.querySelectorAll('h1').length`, 1.0)
	b.want(`document.getElementById('markup') === null`, true)
	var tree struct {
		Nodes []struct{ Role, Name struct{ Value string } }
	}
	b.call("Accessibility.getFullAXTree", nil, &tree)
	for _, node := range tree.Nodes {
		switch node.Role.Value {
		case "button", "link", "image", "searchbox", "progressbar", "heading", "log":
			if node.Name.Value == "" {
				b.t.Errorf("%s: a %s has no name for screen readers", name, node.Role.Value)
			}
		}
	}
	if *pictures == "" {
		return
	}
	var picture struct{ Data []byte }
	height := b.eval(`Math.max(innerHeight, document.documentElement.scrollHeight)`)
	clip := params{"x": 0, "y": 0, "width": b.eval(`innerWidth`), "height": height, "scale": 1}
	b.call("Page.captureScreenshot", params{"clip": clip, "captureBeyondViewport": true}, &picture)
	if err := os.WriteFile(filepath.Join(*pictures, name+".png"), picture.Data, 0o644); err != nil {
		b.t.Fatal(err)
	}
}
