package networks

import (
	"crypto/x509"
	"fmt"
	"slices"
	"testing"

	"github.com/holt-project/holt/e2e/guestbook"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// These tests follow docs/network/anywhere.md from a laptop.

const guestbookEntry = "greetings from far away"

func TestGuestbookOnAPrivateLink(t *testing.T) {
	testkit.Gate(t, "e2e-networks")
	begin(t)
	link := nstest.New(t)
	var servers []*machine
	for i := range 3 {
		m := rent(t, fmt.Sprint("s", i+1))
		addToPrivateLink(t, link, m, fmt.Sprint("10.0.0.", 11+i))
		servers = append(servers, m)
	}
	checkGuestbookOnThreeServers(t, servers, "--external-api")
}

func TestGuestbookBehindOneToOneNAT(t *testing.T) {
	testkit.Gate(t, "e2e-networks")
	begin(t)
	cloud := newNAT(t)
	var servers []*machine
	for i := range 3 {
		servers = append(servers, launch(t, cloud, fmt.Sprint("s", i+1), fmt.Sprint("172.31.0.", i+1)))
	}
	checkGuestbookOnThreeServers(t, servers)
}

func TestGuestbookAtHome(t *testing.T) {
	testkit.Gate(t, "e2e-networks")
	begin(t)
	vps := rent(t, "vps")
	vps.startServer(t)
	home := atHome(t, "home")
	home.images = guestbook.Images(t)
	home.startAgent(t, vps.joinFlags("agent", vps.ip)...)
	vps.awaitNodes(t, 2)
	vps.kubectl(t, "taint", "node", "vps", "small:NoSchedule")
	roots := vps.putGuestbookOnline(t)

	reconnect := home.site.drop(t, "ip version 4")
	vps.awaitKubectl(t, "NotReady", "get", "node/home")
	reconnect()
	awaitGuestbookEntry(t, vps, roots)
}

// checkGuestbookOnThreeServers starts the servers, deploys the guestbook, and takes away a machine that lacks its database.
func checkGuestbookOnThreeServers(t *testing.T, servers []*machine, flags ...string) {
	images := guestbook.Images(t)
	first := servers[0]
	for _, m := range servers {
		own := append([]string{"--node-external-ip", m.publicIP}, flags...)
		if m != first {
			own = first.joinFlags("server", first.ip, own...)
		}
		m.images = images
		m.startServer(t, own...)
	}
	first.awaitNodes(t, len(servers))
	roots := first.putGuestbookOnline(t)

	nodeOf := func(service string) string {
		return first.kubectl(t, "get", "endpointslices", "-n", "guestbook", "-l", "kubernetes.io/service-name="+service, "-o=jsonpath={..nodeName}")
	}
	database := nodeOf("db")
	web := nodeOf("web")
	lost := slices.IndexFunc(servers, func(m *machine) bool { return m.name != database && (m.name == web || web == database) })
	if lost < 0 {
		t.Fatalf("the database is on %q, and the site on %q", database, web)
	}
	servers[lost].cutPower(t)
	for _, m := range slices.Delete(servers, lost, lost+1) {
		awaitGuestbookEntry(t, m, roots)
	}
}

// putGuestbookOnline deploys the guestbook from outside, and signs it. It returns the roots of the site's CA.
func (m *machine) putGuestbookOnline(t *testing.T) *x509.CertPool {
	roots := m.useACME(t, m.publicIP)
	guestbook.New(t, m.programs, m.issueKubeconfig(t)).Deploy()
	guestbook.Sign(t, harness.BrowserAt(m.publicIP, roots), guestbookEntry)
	awaitGuestbookEntry(t, m, roots)
	return roots
}

func awaitGuestbookEntry(t *testing.T, at *machine, roots *x509.CertPool) {
	t.Helper()
	await(t, "", func() (string, error) {
		return "", guestbook.Read(harness.BrowserAt(at.publicIP, roots), guestbookEntry)
	})
}
