package fdstore

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestMain(m *testing.M) {
	if os.Getenv(parentVariable) == "" {
		os.Exit(m.Run())
	}
	if err := errors.Join(child(), notify("READY=1", nil)); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// child stores a new listener. If it inherits a listener, it answers one connection and removes the listener.
func child() error {
	file := Take()["web"]
	if file == nil {
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			return err
		}
		fmt.Print(l.Addr())
		return Put("web", l)
	}
	l, err := net.FileListener(file)
	if err != nil {
		return err
	}
	c, err := l.Accept()
	if err != nil {
		return err
	}
	fmt.Fprint(c, "hello")
	return Remove("web")
}

func TestASocketOutlivesItsProcess(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	r, err := NewRelay()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	ready := make(chan bool, 1)
	go r.Run(func() { ready <- true })
	run := func() string {
		var out strings.Builder
		cmd := exec.Command(os.Args[0])
		cmd.Stdout = &out
		if err := errors.Join(r.Start(cmd), cmd.Wait()); err != nil {
			t.Fatal(err, out.String())
		}
		<-ready
		return out.String()
	}
	c, err := net.Dial("tcp", run())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if run() != "" {
		t.Fatal("the second process did not get the socket")
	}
	if answer, err := io.ReadAll(c); string(answer) != "hello" {
		t.Errorf("%q, %v", answer, err)
	}
	if len(r.files) > 0 {
		t.Error("the socket was not removed")
	}
}

func TestTheFilesOfAnotherProcessAreNotTaken(t *testing.T) {
	t.Setenv("LISTEN_PID", fmt.Sprint(os.Getpid()+1))
	t.Setenv("LISTEN_FDS", "1")
	t.Setenv("LISTEN_FDNAMES", "web")
	if files := Take(); len(files) > 0 {
		t.Error(files)
	}
}
