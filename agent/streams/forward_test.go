package streams_test

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	//lint:ignore SA1019 the dialers of client-go are of its types
	"k8s.io/apimachinery/pkg/util/httpstream"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/client-go/transport/spdy"
)

// carriers are the ways in which kubectl forwards ports.
var carriers = map[string]func(*rest.Config, *url.URL) (httpstream.Dialer, error){
	"websocket": func(c *rest.Config, u *url.URL) (httpstream.Dialer, error) {
		return portforward.NewSPDYOverWebsocketDialer(u, c)
	},
	"spdy": func(c *rest.Config, u *url.URL) (httpstream.Dialer, error) {
		transport, upgrader, err := spdy.RoundTripperFor(c)
		return spdy.NewDialer(upgrader, &http.Client{Transport: transport}, http.MethodPost, u), err
	},
}

// forward runs kubectl's port-forward to a port of the pod, and returns the local address.
func (p *pod) forward(carrier string, port int) string {
	p.Helper()
	u, err := url.Parse(p.url + "/portForward/default/web")
	if err != nil {
		p.Fatal(err)
	}
	dialer, err := carriers[carrier](&rest.Config{Host: p.url}, u)
	if err != nil {
		p.Fatal(err)
	}
	stop := make(chan struct{})
	ready := make(chan struct{})
	f, err := portforward.NewOnAddresses(dialer, []string{"127.0.0.1"}, []string{fmt.Sprintf("0:%d", port)}, stop, ready, io.Discard, io.Discard)
	if err != nil {
		p.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- f.ForwardPorts() }()
	p.Cleanup(func() {
		close(stop)
		if err := <-ended; err != nil && !errors.Is(err, portforward.ErrLostConnectionToPod) {
			p.Error(err)
		}
	})
	select {
	case <-ready:
	case err := <-ended:
		p.Fatal(err)
	}
	ports, err := f.GetPorts()
	if err != nil {
		p.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", ports[0].Local)
}

func TestPortForward(t *testing.T) {
	for carrier := range carriers {
		t.Run(carrier, func(t *testing.T) {
			p := newPod(t)
			p.run(p.container("main", "sleep"))
			ready := make(chan struct{})
			hold := make(chan error, 1)
			go func() {
				hold <- p.exec("websocket", remotecommand.StreamOptions{Stdout: tell(ready)}, "echo", "7000")
			}()
			t.Cleanup(func() { <-hold })
			<-ready
			address := p.forward(carrier, 7000)
			const connections = 10
			ended := make(chan error, connections)
			for i := range connections {
				go func() { ended <- roundTrip(address, bytes.Repeat([]byte{byte(i), 1, 2, 3}, 100000)) }()
			}
			for range connections {
				if err := <-ended; err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// roundTrip sends data to an echo, and wants it back.
func roundTrip(address string, data []byte) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	sent := make(chan error, 1)
	go func() {
		_, err := conn.Write(data)
		sent <- errors.Join(err, conn.(*net.TCPConn).CloseWrite())
	}()
	hash := sha256.New()
	n, err := io.Copy(hash, conn)
	if want := sha256.Sum256(data); err == nil && !bytes.Equal(hash.Sum(nil), want[:]) {
		err = fmt.Errorf("%d bytes came back of %d, or others", n, len(data))
	}
	return errors.Join(err, <-sent)
}

func TestNothingListens(t *testing.T) {
	p := newPod(t)
	conn, err := net.Dial("tcp", p.forward("websocket", 9))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if n, err := conn.Read(make([]byte, 1)); n > 0 || err == nil {
		t.Errorf("%d bytes, %v", n, err)
	}
}

func TestDial(t *testing.T) {
	p := newPod(t)
	service, err := net.Listen("tcp", "127.0.0.1:0") // the pod's address is the node's here
	if err != nil {
		t.Fatal(err)
	}
	defer service.Close()
	go func() {
		conn, err := service.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		_, _ = io.Copy(conn, conn)
	}()
	_, port, _ := net.SplitHostPort(service.Addr().String())
	conn, err := net.Dial("tcp", strings.TrimPrefix(p.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, "GET /dial/default/web/%s HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: holt-tcp\r\n\r\nhello", port); err != nil {
		t.Fatal(err)
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	answer, err := io.ReadAll(conn)
	if err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 101 ") || !strings.HasSuffix(string(answer), "\r\n\r\nhello") {
		t.Errorf("%q, %v", answer, err)
	}
}

// A process in a pod need not notice that nobody listens any more.
func TestADialEndsWithItsServer(t *testing.T) {
	p := newPod(t)
	service, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer service.Close()
	conn, err := net.Dial("tcp", strings.TrimPrefix(p.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, port, _ := net.SplitHostPort(service.Addr().String())
	if _, err := fmt.Fprintf(conn, "GET /dial/default/web/%s HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: holt-tcp\r\n\r\n", port); err != nil {
		t.Fatal(err)
	}
	silent, err := service.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if _, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil {
		t.Fatal(err)
	}
	conn.Close()
	ended := make(chan struct{})
	go func() {
		p.requests.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		t.Error("the relay goes on for nobody")
	}
}
