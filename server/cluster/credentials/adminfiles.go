package credentials

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"sync"
	"time"

	clientcmdv1 "k8s.io/client-go/tools/clientcmd/api/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/cluster/serverdir"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

// WriteAdminFiles writes the administrator's kubeconfig and the join tokens into the data directory. It then removes the
// bootstrap file, so that only the store has the CA's key.
func WriteAdminFiles(boot *bootstrap.Bootstrapper, admin *Kubeconfig, tokens *bootstrap.TokenFiles) error {
	if _, err := clusterkeys.Load(admin.store.View()); err != nil { // the bootstrap has not run yet
		return err
	}
	if secrets := boot.Secrets(); secrets != nil {
		if err := tokens.WriteFirst(secrets); err != nil {
			return err
		}
	}
	// Write the kubeconfig only if it is known to be missing. After any other error from Stat, it is left alone.
	if _, err := os.Stat(admin.server.Dir.Kubeconfig()); errors.Is(err, os.ErrNotExist) {
		if err := admin.write(); err != nil {
			return err
		}
	}
	if err := os.Remove(admin.server.Dir.Bootstrap()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	boot.ForgetSecrets()
	return nil
}

const (
	// contextsInterval is how often the members are compared with the contexts that were written last.
	contextsInterval = 2 * time.Second
	// datesInterval is how often the dates of the kubeconfig's certificate are checked.
	datesInterval = time.Minute
)

// Kubeconfig is the administrator's kubeconfig in the data directory. It has a context for each server.
type Kubeconfig struct {
	server  *Server
	store   *fsm.Store
	members func() []consensus.Member
	mu      sync.Mutex // guards the file
}

// NewKubeconfig returns the kubeconfig of a server. members lists the servers of its cluster.
func NewKubeconfig(s Server, store *fsm.Store, members func() []consensus.Member) *Kubeconfig {
	return &Kubeconfig{server: &s, store: store, members: members}
}

// write replaces the file with a kubeconfig with a new certificate.
func (k *Kubeconfig) write() error {
	cluster, err := clusterkeys.Load(k.store.View())
	if err != nil {
		return err
	}
	return k.issue(cluster)
}

func (k *Kubeconfig) issue(cluster clusterkeys.Cluster) error {
	if err := cluster.Trust.CheckClock(time.Now()); err != nil {
		return err
	}
	pair, err := cluster.Authority.Issue(pki.Subject{User: usernames.AdminUser, Groups: []string{auth.AdminGroup}}, time.Now())
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.save(pki.NewIdentity(pair, cluster.Trust).Kubeconfig(k.server.clientURL(), usernames.AdminUser))
}

// Run keeps the file usable until ctx is canceled. It does not recreate a kubeconfig that was deleted.
func (k *Kubeconfig) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { k.keepValid(ctx) })
	k.followServers(ctx)
	wg.Wait()
}

// keepValid replaces a certificate that has expired or is not valid yet. The file is normally renewed along with the server's
// certificate, but its dates differ if it was written while the clock was wrong.
func (k *Kubeconfig) keepValid(ctx context.Context) {
	for wait := time.Duration(0); sleep.For(ctx, wait); wait = datesInterval {
		if !adminCertificateInvalid(k.server.Dir, time.Now()) {
			continue
		}
		if err := k.write(); err != nil {
			k.server.Log.Warn("cannot renew the kubeconfig; will retry", "file", k.server.Dir.Kubeconfig(), "error", err)
		}
	}
}

// adminCertificateInvalid reports whether the administrator's certificate in the kubeconfig has expired or is not valid yet.
// It is false for a file that is missing or cannot be read, so that such a file is left alone.
func adminCertificateInvalid(dir serverdir.Dir, now time.Time) bool {
	content, err := os.ReadFile(dir.Kubeconfig())
	if err != nil {
		return false
	}
	var config clientcmdv1.Config
	if err := yaml.Unmarshal(content, &config); err != nil {
		return false
	}
	for _, user := range config.AuthInfos {
		if user.Name == usernames.AdminUser {
			cert, err := pki.ParseCertificate(user.AuthInfo.ClientCertificateData)
			return err == nil && !pki.ValidAt(cert, now)
		}
	}
	return false
}

// followServers adds a context for each new server. A failed update is only logged, and is not retried until the servers
// change again.
func (k *Kubeconfig) followServers(ctx context.Context) {
	written := map[string]string{}
	for sleep.UntilBeat(ctx, contextsInterval) {
		servers := k.servers()
		if maps.Equal(servers, written) {
			continue
		}
		written = servers
		if err := k.update(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			k.server.Log.Warn("cannot add contexts for new servers to the kubeconfig", "file", k.server.Dir.Kubeconfig(), "error", err)
		}
	}
}

func (k *Kubeconfig) update() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	content, err := os.ReadFile(k.server.Dir.Kubeconfig())
	if err != nil {
		return err
	}
	return k.save(content)
}

// save adds the servers' contexts to content, and writes the file if that changes it.
func (k *Kubeconfig) save(content []byte) error {
	complete, err := kubeconfig.WithServers(content, k.servers())
	if err != nil || bytes.Equal(complete, content) {
		return err
	}
	return datadir.WriteFile(k.server.Dir.Kubeconfig(), complete)
}

func (k *Kubeconfig) servers() map[string]string {
	urls := map[string]string{}
	for _, m := range k.members() {
		urls[m.Name] = "https://" + m.Address
	}
	return urls
}
