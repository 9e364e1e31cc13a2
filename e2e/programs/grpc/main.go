package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const large = 32 << 10

var (
	arrived = make(chan struct{}, 1000) // gets a value for each call of Stall and Never
	release = make(chan struct{})       // ends the stall
)

// serve returns each message. The method Stall reads only after the release, and the method Never does not read.
func serve(_ any, stream grpc.ServerStream) error {
	switch method, _ := grpc.MethodFromServerStream(stream); method {
	case "/test/Stall":
		arrived <- struct{}{}
		<-release
	case "/test/Never":
		arrived <- struct{}{}
		<-stream.Context().Done()
		return nil
	}
	for {
		var m wrapperspb.BytesValue
		if err := stream.RecvMsg(&m); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if err := stream.SendMsg(&m); err != nil {
			return err
		}
	}
}

func check(what string, err error) {
	if err != nil {
		log.Fatalf("%s: %v", what, err)
	}
}

// call sends messages and expects them back. It calls beforeWrite and beforeRead for each message, if they are set.
type call struct {
	method                  string
	count, size             int
	beforeWrite, beforeRead func()
}

func (c call) run(conn *grpc.ClientConn) {
	stream, err := conn.NewStream(context.Background(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test/"+c.method)
	check(c.method, err)
	payload := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, c.size) }
	go func() {
		for i := range c.count {
			if c.beforeWrite != nil {
				c.beforeWrite()
			}
			stream.SendMsg(wrapperspb.Bytes(payload(i))) // RecvMsg returns the error
		}
		stream.CloseSend()
	}()
	var m wrapperspb.BytesValue
	for i := range c.count {
		if c.beforeRead != nil {
			c.beforeRead()
		}
		check(c.method, stream.RecvMsg(&m))
		if !bytes.Equal(m.Value, payload(i)) {
			log.Fatalf("%s: message %d has other bytes", c.method, i)
		}
	}
	if err := stream.RecvMsg(&m); err != io.EOF {
		check(c.method, errors.Join(errors.New("the call did not end with OK"), err))
	}
}

func pause() { time.Sleep(time.Millisecond) }

// stall makes calls beside others whose server or client does not read.
func stall(conn *grpc.ClientConn) {
	var stalled sync.WaitGroup
	for range 20 {
		stalled.Go(func() { call{method: "Stall", count: 32, size: large}.run(conn) })
		stalled.Go(func() { call{method: "Unread", count: 32, size: large, beforeRead: func() { <-release }}.run(conn) })
		<-arrived
	}
	call{method: "SlowReader", count: 200, size: large, beforeRead: pause}.run(conn)
	call{method: "SlowWriter", count: 1200, size: 10, beforeWrite: pause}.run(conn)
	close(release)
	stalled.Wait()
}

// giveUp cancels many calls that the server does not answer.
func giveUp(conn *grpc.ClientConn) {
	for range 15 {
		ctx, cancel := context.WithCancel(context.Background())
		var calls sync.WaitGroup
		for range 100 {
			calls.Go(func() {
				err := conn.Invoke(ctx, "/test/Never", wrapperspb.Bytes(nil), new(wrapperspb.BytesValue))
				if status.Code(err) != codes.Canceled {
					log.Fatalf("Never: got %v, want it canceled", err)
				}
			})
		}
		for range 100 {
			<-arrived
		}
		time.Sleep(100 * time.Millisecond)
		cancel()
		calls.Wait()
	}
}

func main() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check("listen", err)
	// A fixed window makes a stall reach the proxy. The client keeps its default, which measures the link with pings.
	go grpc.NewServer(grpc.UnknownServiceHandler(serve), grpc.StaticStreamWindowSize(64<<10)).Serve(l)
	fmt.Println(l.Addr())
	io.Copy(io.Discard, os.Stdin)

	var dials atomic.Int32
	conn, err := grpc.NewClient("passthrough:///"+os.Args[1],
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			if dials.Add(1) > 1 {
				log.Fatal("the proxy has ended the connection")
			}
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}))
	check("connect", err)
	giveUp(conn)
	stall(conn)
}
