package operator

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

const (
	// recentBackups is how far back a restore goes.
	recentBackups = 6
	tokenSecret   = "robot"
)

var secrets = corev1.SchemeGroupVersion.WithResource("secrets")

// undoCommand finds the command with which a restore offers to undo itself.
var undoCommand = regexp.MustCompile(`holt snapshot restore .*before-restore.*`)

// keys has the key rings that the operator has exported, and remembers which ring opens which backup.
type keys struct {
	exports []string
	opens   map[attempt]bool
}

// attempt is a backup's file, and the content of a ring.
type attempt struct{ backup, ring string }

func (r *run) save(ctx context.Context) (file string) {
	file = filepath.Join(r.Dir, r.newName("backup-"))
	if _, ok := r.insist(ctx, "snapshot", "save", file, "--force"); ok {
		r.backups = append(r.backups, file)
	}
	return file
}

// clusterRing is a server's own file. Reading the keys there does not mark them as exported.
func (r *run) clusterRing(server string) string {
	return filepath.Join(r.cluster.Local.DataDir(server), "keyring.json")
}

// ringFor returns the first of the rings that opens the backup, or "" if no ring does.
func (r *run) ringFor(ctx context.Context, backup string, rings ...string) string {
	for _, ring := range rings {
		content, err := os.ReadFile(ring)
		if !r.must(err) {
			return ""
		}
		key := attempt{backup, string(content)}
		if _, tried := r.keys.opens[key]; !tried {
			_, err := r.query(ctx, "snapshot", "inspect", backup, "--keyring", ring)
			r.keys.opens[key] = err == nil
		}
		if r.keys.opens[key] {
			return ring
		}
	}
	return ""
}

// retainedBackups returns the backups on the servers' disks, each with the ring that opens it.
func (r *run) retainedBackups(ctx context.Context) map[string]string {
	backups := map[string]string{}
	for _, server := range r.cluster.Servers() {
		files, err := filepath.Glob(filepath.Join(r.cluster.Local.DataDir(server.Name), "snapshots", "*.snapshot"))
		r.must(err)
		rings := append(slices.Clone(r.keys.exports), r.clusterRing(server.Name))
		for _, file := range files {
			backups[file] = r.ringFor(ctx, file, rings...)
		}
	}
	return backups
}

// restoreCommand returns nil, after recording a violation, if the backup's key was dropped without an export.
func (r *run) restoreCommand(ctx context.Context, backup string) []string {
	command := []string{"snapshot", "restore", backup, "--yes"}
	if r.ringFor(ctx, backup, r.clusterRing(r.cluster.Servers()[0].Name)) != "" {
		return command
	}
	ring := r.ringFor(ctx, backup, r.keys.exports...)
	if ring == "" {
		r.record(ctx, judge.Violation{Kind: judge.UnreadableBackup, Subject: backup, Evidence: "its key was dropped without an export"})
		return nil
	}
	return append(command, "--keyring", ring)
}

// restore restores a backup, checks the rules, and returns what the command printed.
func (r *run) restore(ctx context.Context, backup string) (out string) {
	command := r.restoreCommand(ctx, backup)
	if command == nil {
		return ""
	}
	out, _ = r.insist(ctx, command...)
	r.checkAfterRestore(ctx)
	return out
}

// checkAfterRestore first lets the nodes read the restored objects. Until then, the objects only say what the backup said.
func (r *run) checkAfterRestore(ctx context.Context) {
	harness.Sleep(ctx, calm)
	r.check(ctx)
}

func (r *run) olderBackup() string {
	if len(r.backups) == 0 { // the first save has failed, and the run has reported that
		return ""
	}
	return pick(r, r.backups[max(0, len(r.backups)-recentBackups):])
}

func (r *run) restoreOlder(ctx context.Context) { r.restore(ctx, r.olderBackup()) }

func (r *run) restoreAndUndo(ctx context.Context) {
	undo := strings.Fields(undoCommand.FindString(r.restore(ctx, r.olderBackup())))
	if len(undo) == 0 {
		r.say("the restore has printed no command that undoes it")
		return
	}
	if !slices.Contains(undo, "--yes") {
		undo = append(undo, "--yes")
	}
	if _, err := r.holt(ctx, undo[1:]...); err != nil {
		r.record(ctx, judge.Violation{Kind: judge.BadAdvice, Subject: "undoing a restore", Evidence: err.Error()})
	}
	r.checkAfterRestore(ctx)
}

func (r *run) interruptRestore(ctx context.Context) {
	command := r.restoreCommand(ctx, r.olderBackup())
	if command != nil {
		r.interrupt(ctx, command...)
		r.checkAfterRestore(ctx)
	}
}

// rotate replaces the token key, and sometimes the CA and the gossip key too. It may then restore a backup from before.
func (r *run) rotate(ctx context.Context) {
	backup := r.save(ctx)
	kubeconfig := r.cluster.Local.Kubeconfig()
	what := pick(r, []string{"token", "token", "all"})
	_, err := r.holt(ctx, "rotate", what, "--yes", "--force", "--token-grace", "1s", "--new-kubeconfig", kubeconfig+".new")
	if !r.must(err) {
		return
	}
	if what == "all" {
		r.must(os.Rename(kubeconfig+".new", kubeconfig))
		r.must(r.cluster.Connect(ctx))
	}
	r.check(ctx)
	if !r.oneIn(3) {
		r.restore(ctx, backup)
	}
}

// dropKey replaces the key that encrypts the backups. The operator exports the old key only if Holt refuses to drop it.
func (r *run) dropKey(ctx context.Context) {
	var before holtapi.KeyReport
	r.retry(ctx, "the keys are listed", func(ctx context.Context) error {
		return r.cluster.FailoverAPI.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathKeys}, &before)
	})
	if _, ok := r.insist(ctx, "keys", "rotate"); !ok {
		return
	}
	old := before.Keys[0].ID
	r.retry(ctx, "no server needs the key "+old, func(ctx context.Context) error {
		var report holtapi.KeyReport
		if err := r.cluster.FailoverAPI.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathKeys}, &report); err != nil {
			return err
		}
		for _, server := range report.Servers {
			if server.Error != "" || server.Primary == old || slices.Contains(server.Needed, old) {
				return fmt.Errorf("%+v", server)
			}
		}
		return nil
	})
	if _, err := r.holt(ctx, "keys", "drop", old); err == nil {
		return
	}
	export := filepath.Join(r.Dir, r.newName("keys-"))
	r.say("holt keys export > %s", export)
	r.must(os.WriteFile(export, r.mustQuery(ctx, "keys", "export"), 0o600))
	r.keys.exports = append(r.keys.exports, export)
	r.insist(ctx, "keys", "drop", old)
}

func (r *run) createTokenSecret(ctx context.Context) {
	r.retry(ctx, "the default service account exists", func(ctx context.Context) error {
		accounts := corev1.SchemeGroupVersion.WithResource("serviceaccounts")
		return r.cluster.FailoverAPI.Get(ctx, accounts, metav1.NamespaceDefault, "default", &corev1.ServiceAccount{})
	})
	r.create(ctx, secrets, &corev1.Secret{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: tokenSecret,
			Annotations: map[string]string{corev1.ServiceAccountNameKey: "default"}},
		Type: corev1.SecretTypeServiceAccountToken,
	})
}

// tryToken sends a request with the token that the service account's Secret has at this moment.
func (r *run) tryToken(ctx context.Context) error {
	var secret corev1.Secret
	if !r.get(ctx, secrets, metav1.NamespaceDefault, tokenSecret, &secret) || len(secret.Data[corev1.ServiceAccountTokenKey]) == 0 {
		return errors.New("it has no token")
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, harness.URL(r.cluster.Servers()[0])+"/api", nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+string(secret.Data[corev1.ServiceAccountTokenKey]))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(r.cluster.Identity().AuthorityPEM)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	response, err := (&http.Client{Transport: transport, Timeout: shortWait}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New("a request with its token gets " + response.Status)
	}
	return nil
}
