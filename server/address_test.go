package server_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup/recovery"
)

// moved gives the server another loopback address, and forgets how it has joined.
func moved(t *testing.T, c server.Config) server.Config {
	t.Helper()
	c.Bind = config(t, c.Name).Bind
	c.Token = ""
	c.Join = nil
	return c
}

func hostPort(c server.Config) string { return netip.AddrPortFrom(c.Bind, c.Port).String() }

// runTogether starts servers that need each other to become ready.
func runTogether(t *testing.T, servers ...server.Config) (stop func()) {
	t.Helper()
	return runTogetherWith(t, server.Run, servers...)
}

func runTogetherWith(t *testing.T, runner server.Runner, servers ...server.Config) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	stop = func() {
		cancel()
		wg.Wait()
	}
	t.Cleanup(stop)
	outcome := make(chan error, 2*len(servers))
	for _, c := range servers {
		c.Ready = func() { outcome <- nil }
		wg.Go(func() { outcome <- fmt.Errorf("server %s has ended: %w", c.Name, runner(ctx, c)) })
	}
	for range servers {
		select {
		case err := <-outcome:
			if err != nil {
				t.Fatal(err)
			}
		case <-time.After(patience):
			t.Fatal("a server is not ready")
		}
	}
	return stop
}

// checkAddresses checks that the servers are the voters, at their addresses. The first server then has every entry.
func checkAddresses(t *testing.T, servers ...server.Config) {
	t.Helper()
	at := api(t, servers[0])
	if err := at.Get(t.Context(), configMaps, "default", "kept", &corev1.ConfigMap{}); err != nil {
		t.Fatal(err)
	}
	later := note(fmt.Sprint("at-", time.Now().UnixNano()))
	if err := errors.Join(at.Create(t.Context(), configMaps, later), at.Get(t.Context(), configMaps, "default", later.Name, later)); err != nil {
		t.Fatal(err)
	}
	all := members(t, at)
	for _, c := range servers {
		if m := all[c.Name]; len(all) != len(servers) || m.Address != hostPort(c) || m.Role != "voter" && m.Role != "leader" {
			t.Fatalf("%s is at %s, but the members are %+v", c.Name, hostPort(c), all)
		}
	}
}

// checkStored reads the configuration from the disk of the first server, which is stopped.
func checkStored(t *testing.T, servers ...server.Config) {
	t.Helper()
	stored := map[string]string{}
	err := recovery.Recover(t.Context(), stoppedServer(servers[0]), func(s recovery.Survivor) error {
		for _, m := range s.Members {
			stored[m.Name] = m.Address
		}
		return os.ErrPermission
	}, nil)
	for _, c := range servers {
		if stored[c.Name] != hostPort(c) {
			t.Errorf("%s is at %s, but the configuration is %v: %v", c.Name, hostPort(c), stored, err)
		}
	}
}

func keepNote(t *testing.T, c server.Config) {
	t.Helper()
	if err := api(t, c).Create(t.Context(), configMaps, note("kept")); err != nil {
		t.Fatal(err)
	}
}

func TestSoleServerMoves(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	stop := run(t, c)
	keepNote(t, c)
	stop()
	copied := moved(t, c)
	copied.DataDir = filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(copied.DataDir, os.DirFS(c.DataDir)); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(copied.DataDir, "keyring.json"), 0o600); err != nil {
		t.Fatal(err)
	}
	stop = run(t, c)
	endsWith(t, start(t, copied), "is still running at "+c.Bind.String())
	stop()

	c = moved(t, c)
	stop = run(t, c)
	checkAddresses(t, c)
	stop()
	checkStored(t, c)

	agree := func(recovery.Survivor) error { return nil }
	if err := recovery.Recover(t.Context(), stoppedServer(c), agree, agree); err != nil { // afterwards only a snapshot has the CA
		t.Fatal(err)
	}
	c = moved(t, c)
	run(t, c)
	checkAddresses(t, c)
}

func TestStateWithoutACertificateBeginsNoNewCluster(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)()
	tls := filepath.Join(c.DataDir, "tls")
	if err := os.Rename(tls, tls+".aside"); err != nil {
		t.Fatal(err)
	}
	endsWith(t, start(t, c), "put that directory back")
	if err := os.Rename(tls+".aside", tls); err != nil {
		t.Fatal(err)
	}
	run(t, c)
}

func TestServersMove(t *testing.T) {
	t.Parallel()
	s1 := config(t, "s1")
	stop1 := run(t, s1)
	s2 := joining(t, s1, "s2")
	s3 := joining(t, s1, "s3")
	s2.Port = s1.Port
	s3.Port = s1.Port
	stop2 := run(t, s2)
	stop3 := run(t, s3)
	keepNote(t, s1)
	ids := func() string {
		all := members(t, api(t, s1))
		return all["s1"].ID + all["s2"].ID + all["s3"].ID
	}
	before := ids()

	t.Log("one server of three")
	stop3()
	s3 = moved(t, s3)
	stop3 = run(t, s3)
	checkAddresses(t, s3, s1, s2)

	t.Log("two servers exchange their addresses")
	stop2()
	stop3()
	s2.Bind, s3.Bind = s3.Bind, s2.Bind
	stop2 = run(t, s2)
	if m := members(t, api(t, s2))["s3"]; m.Role != "voter" {
		t.Errorf("the server whose address was taken: %+v", m)
	}
	stop3 = run(t, s3)
	checkAddresses(t, s3, s1, s2)
	stop3()
	stop2()
	stop1()

	t.Log("all servers")
	s1 = moved(t, s1)
	s2 = moved(t, s2)
	s3 = moved(t, s3)
	s2.Join = []string{hostPort(s1)}
	s3.Join = []string{hostPort(s1)}
	stop := runTogether(t, s1, s2, s3)
	checkAddresses(t, s1, s2, s3)
	if after := ids(); after != before {
		t.Errorf("the members were %s, and are %s", before, after)
	}
	stop()
	checkStored(t, s1, s2, s3)
}
