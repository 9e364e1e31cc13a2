package sshinstall

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
)

// Host is the machine on which a session runs.
type Host struct {
	Version  string
	Describe func(context.Context) (Facts, error)
	// Status asks the machine's own server.
	Status func(context.Context) (Status, error)
	// Run returns an error only if the command could not be started.
	Run    func(context.Context, Command) (Output, error)
	Listen func(network, address string) (net.Listener, error)
	Dial   DialFunc
}

// Serve answers the laptop's requests. When the input is closed, it cancels the current request and returns.
func Serve(ctx context.Context, h Host, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	requests := make(chan request)
	go func() {
		defer cancel()
		decoder := json.NewDecoder(in)
		for {
			var r request
			if decoder.Decode(&r) != nil {
				return
			}
			select {
			case requests <- r:
			case <-ctx.Done():
				return
			}
		}
	}()

	s := &responder{host: h}
	defer s.unlisten()
	encoder := json.NewEncoder(out)
	answer := response{Protocol: protocolVersion, Version: h.Version}
	for {
		if err := encoder.Encode(answer); err != nil {
			return err
		}
		select {
		case r := <-requests:
			answer = s.answer(ctx, r)
		case <-ctx.Done():
			return nil
		}
	}
}

type responder struct {
	host     Host
	listener net.Listener
}

func (s *responder) answer(ctx context.Context, r request) response {
	var answer response
	var err error
	switch r.Op {
	case opDescribe:
		answer.Facts, err = s.host.Describe(ctx)
	case opStatus:
		answer.Status, err = s.host.Status(ctx)
	case opRun:
		answer.Output, err = s.host.Run(ctx, r.Command)
	case opProbe:
		answer.Source, err = probe(ctx, s.host.Dial, r.Target)
	case opListen:
		err = s.listen(r.Target)
	case opUnlisten:
		s.unlisten()
	default:
		err = fmt.Errorf("unknown operation %q", r.Op)
	}
	if err != nil {
		return response{Error: err.Error()}
	}
	return answer
}

func (s *responder) listen(t target) error {
	s.unlisten()
	listener, err := s.host.Listen("tcp", t.Address)
	if err != nil {
		return err
	}
	s.listener = listener
	go answerProbes(listener, t.Nonce)
	return nil
}

func (s *responder) unlisten() {
	if s.listener != nil {
		_ = s.listener.Close() // nothing is buffered
		s.listener = nil
	}
}
