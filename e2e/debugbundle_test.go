package e2e

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// plantedSecrets maps each secret to its place.
type plantedSecrets map[string]string

func (p plantedSecrets) plant(place string) string {
	secret := "s" + strings.ToLower(rand.Text())
	p[secret] = place
	return secret
}

// plantSecrets puts secrets into objects and into the log of server-1, and adds that server's real keys.
func plantSecrets(t *testing.T, c *harness.Cluster) plantedSecrets {
	p := plantedSecrets{}
	applyTemplate(t, c, "machine/secrets.yaml", p.plant)
	lines := os.Expand(`time=1 level=WARN msg="a node joins $message" token=$key error="proxy http://u:$proxy@127.0.0.1:1: connection refused"
panic: $panic
`, p.plant)
	for _, name := range []string{"server-token", "agent-token", "keyring.json", "tls/identity.pem", "admin.kubeconfig", "gossip.key"} {
		data, err := os.ReadFile(filepath.Join(c.Local.DataDir("server-1"), name))
		testkit.Must(t, err)
		for _, secret := range append(regexp.MustCompile(`[\w+/]{24,64}`).FindAllString(string(data), -1), string(data)) {
			p[secret] = name
		}
		lines += fmt.Sprintf("%s\ntime=1 error=%[1]q\n%[1]x\n%[1]v\n", data)
	}
	log, err := os.OpenFile(c.Local.LogFile("server-1"), os.O_APPEND|os.O_WRONLY, 0)
	testkit.Must(t, err)
	_, err = log.WriteString(lines)
	testkit.Must(t, errors.Join(err, log.Close()))
	testkit.Must(t, harness.AwaitCommand(within(t, 2*bound), "an event quotes the probe", func(ctx context.Context) error {
		events, err := c.Kubectl(ctx, "get", "events")
		for secret, place := range p {
			if place == "probeOutput" && strings.Contains(events, secret) {
				return nil
			}
		}
		return errors.Join(err, errors.New(events))
	}))
	return p
}

// checkConfiguration plants secrets in a valid configuration, and in a registries file whose error quotes them.
func (p plantedSecrets) checkConfiguration(h hostShell, c *harness.Cluster) {
	file := filepath.Join(filepath.Dir(c.Local.DataDir(h.host.Name)), "agent.json")
	registries := h.t.TempDir() + "/registries.yaml"
	original, err := os.ReadFile(file)
	testkit.Must(h.t, err)
	planted := os.Expand(`{"token": "$token", "runtime": "a=/$runtime", "wireguard-endpoint": "u:$endpoint@a", "registries": "`+registries+`",`, p.plant)
	testkit.Must(h.t, os.WriteFile(file, []byte(strings.Replace(string(original), "{", planted, 1)), 0o600))
	testkit.Must(h.t, os.WriteFile(registries, []byte("configs: {a: {auth: {password: *"+p.plant("registries")+"}}}"), 0o600))
	p.checkBundle(h, "", `"wireguard-endpoint": "…"`, "correct the registries file")
}

// checkBundle wants a bundle with the texts, and without any spelling of a secret.
func (p plantedSecrets) checkBundle(h hostShell, flags string, texts ...string) {
	h.t.Helper()
	bundle := strings.ToLower(h.await(true, fmt.Sprintf("cd %s; rm -f bundle; HTTP_PROXY=http://u:%s@127.0.0.1:1 holt debug bundle %s; gzip -dc <bundle",
		h.t.TempDir(), p.plant("environment"), flags), texts...))
	for secret, place := range p {
		half := []byte(secret[len(secret)/2:])
		spellings := []string{secret[:len(secret)/2], string(half), hex.EncodeToString(half), strings.Trim(fmt.Sprint(half), "[]")}
		for shift := range 3 { // base64 depends on the position in a longer text
			middle := []byte(secret[len(secret)/2-6+shift:][:12])
			spellings = append(spellings, base64.StdEncoding.EncodeToString(middle), base64.URLEncoding.EncodeToString(middle))
		}
		for _, spelling := range spellings {
			if strings.Contains(bundle, strings.ToLower(spelling)) {
				h.t.Errorf("the bundle has the secret of %s as %q", place, spelling)
			}
		}
	}
}
