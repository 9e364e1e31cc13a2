package streams_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/remotecommand"

	"github.com/holt-project/holt/agent/shim/protocol"
)

func interactivePod() []*corev1.Pod {
	return []*corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web"},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "main", StdinOnce: true}}}}}
}

// poll waits until the condition holds.
func poll(t *testing.T, condition func() bool) {
	t.Helper()
	tick := time.Tick(5 * time.Millisecond)
	deadline := time.Now().Add(time.Minute)
	for !condition() {
		if time.Now().After(deadline) {
			t.Fatal("the condition did not come true")
		}
		<-tick
	}
}

func awaitLogged(t *testing.T, c protocol.Container, line string) {
	t.Helper()
	poll(t, func() bool {
		log, err := os.ReadFile(c.LogPath)
		return err == nil && strings.Contains(string(log), line)
	})
}

func attachWith(p *pod, dialect, input string) string {
	p.Helper()
	var out bytes.Buffer
	if err := p.stream(p.Context(), dialect, "/attach/default/web/main", url.Values{},
		remotecommand.StreamOptions{Stdin: strings.NewReader(input), Stdout: &out}); err != nil {
		p.Fatal(err)
	}
	return out.String()
}

// kubectl run reads the log and then attaches. The container may print or exit in between.
func TestAttachContinuesTheLog(t *testing.T) {
	for _, exits := range []bool{false, true} {
		p := newPod(t)
		c := p.container("main", "cat")
		c.Stdin = true
		c.StdinOnce = true
		p.run(c)
		echo := func(line string) {
			if err := os.WriteFile(protocol.StdinPath(filepath.Join(p.dir, "run"), c.ID), []byte(line), 0); err != nil {
				t.Fatal(err)
			}
			awaitLogged(t, c, line)
		}
		echo("before\n")
		res, err := http.Get(p.url + "/logs/default/web/main")
		if err != nil {
			t.Fatal(err)
		}
		log, err := io.ReadAll(res.Body)
		if err := errors.Join(err, res.Body.Close()); err != nil {
			t.Fatal(err)
		}
		echo("between\n")
		input := "after\n"
		if exits {
			input = ""
			if err := p.shim.Signal(t.Context(), c.ID, 9); err != nil {
				t.Fatal(err)
			}
			poll(t, func() bool {
				state, err := p.shim.State(t.Context())
				return err == nil && state.Containers[0].Status == protocol.Exited
			})
		}
		if got := string(log) + attachWith(p, "websocket", input); got != "before\nbetween\n"+input {
			t.Errorf("exits %t: the client saw %q", exits, got)
		}
	}
}

func TestAttachEndsWithItsInputIfStdinStaysOpen(t *testing.T) {
	p := newPod(t)
	c := p.container("main", "cat")
	c.Stdin = true
	p.run(c)
	for _, dialect := range []string{"websocket", "spdy"} {
		attachWith(p, dialect, dialect+"\n")
		awaitLogged(t, c, dialect)
	}
}
