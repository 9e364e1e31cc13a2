package server_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/diagnosis/status"
)

// floatingIPHook writes a hook that stands in for a provider. It fails on the server named broken. Any other server writes its
// name to a file, whose content holder returns.
func floatingIPHook(t *testing.T) (path string, holder func() string) {
	t.Helper()
	testkit.RequireRoot(t)
	dir, err := os.MkdirTemp("/run", "holt-test-") // the usual temporary directory is writable by others
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, os.RemoveAll(dir)) })
	path = filepath.Join(dir, "hook")
	const script = "#!/bin/sh\n[ $HOLT_SERVER_NAME != broken ] || exit 7\nprintf %s $HOLT_SERVER_NAME >$0.holder\n"
	testkit.Must(t, os.WriteFile(path, []byte(script), 0o700))
	return path, func() string {
		name, _ := os.ReadFile(path + ".holder") // the file is missing until a hook has succeeded
		return string(name)
	}
}

func TestTheFloatingIPFollowsALiveServer(t *testing.T) {
	t.Parallel()
	first := config(t, "broken")
	hook, holder := floatingIPHook(t)
	floating := first.Bind.Next()
	first.FloatingIP = floating
	first.FloatingIPHook = hook
	run(t, first)
	cl := api(t, first)
	eventually(t, func() bool {
		var own status.Status
		data, err := cl.Fetch(t.Context(), "/holt/v1/status")
		return err == nil && json.Unmarshal(data, &own) == nil && strings.Contains(fmt.Sprint(own.Problems), "its hook fails (exit status 7)")
	})
	file, err := os.ReadFile(filepath.Join(first.DataDir, "admin.kubeconfig"))
	if url := "https://" + netip.AddrPortFrom(floating, first.Port).String(); err != nil || !strings.Contains(string(file), url) {
		t.Errorf("admin.kubeconfig does not point to %s: %v", url, err)
	}

	join := func(name string) (c server.Config, stop func()) {
		c = config(t, name)
		c.Port = free(t, floating) // on one machine, the servers cannot share the floating IP's port
		c.FloatingIP = floating
		c.FloatingIPHook = hook
		c.Token = readToken(t, first, "server-token")
		c.Join = []string{fmt.Sprintf("https://%s:%d", first.Bind, first.Port)}
		return c, run(t, c)
	}
	_, stopSecond := join("s2")
	eventually(t, func() bool { return holder() == "s2" })
	third, _ := join("s3")
	eventually(t, func() bool {
		var own status.Status
		data, err := api(t, third).Fetch(t.Context(), "/holt/v1/status")
		return err == nil && json.Unmarshal(data, &own) == nil && own.Name == "s3" && own.Voter
	})
	stopSecond()
	eventually(t, func() bool { return holder() == "s3" })

	// The test checks the certificate's addresses itself, and sends nothing over the connection.
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
	conn, err := dialer.DialContext(t.Context(), "tcp", netip.AddrPortFrom(floating, third.Port).String())
	testkit.Must(t, err)
	defer conn.Close()
	testkit.Must(t, conn.(*tls.Conn).ConnectionState().PeerCertificates[0].VerifyHostname(floating.String()))
	var record corev1.ConfigMap
	testkit.Must(t, api(t, third).Get(t.Context(), configMaps, "kube-system", "holt-floating-ip", &record))
	if record.Data["holder"] != "s3" || !strings.Contains(record.Data["reason"], "s2 stopped answering") {
		t.Errorf("the assignment is %v", record.Data)
	}
}

func TestFloatingIPMistakes(t *testing.T) {
	t.Parallel()
	address := netip.MustParseAddr("127.0.0.9")
	for want, change := range map[string]func(*server.Config){
		"needs --floating-ip":  func(c *server.Config) { c.FloatingIPHook = "/etc/holt/hook" },
		"pass that one":        func(c *server.Config) { c.FloatingIP = c.Bind },
		"address of a single ": func(c *server.Config) { c.FloatingIP = netip.IPv4Unspecified() },
		"cannot be combined": func(c *server.Config) {
			c.FloatingIP = address
			c.VirtualIP = address.Next()
		},
		"must be absolute": func(c *server.Config) {
			c.FloatingIP = address
			c.FloatingIPHook = "hook"
		},
	} {
		c := config(t, "s1")
		change(&c)
		c.Name = "Not a name" // keeps the server from starting if the mistake goes unnoticed
		if err := server.Run(t.Context(), c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}
