package server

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
	"github.com/holt-project/holt/internal/contract/usernames"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

// writeAdminFiles writes the administrator's kubeconfig into the data directory, and on the first server also the join
// tokens. It then removes the bootstrap file, so that only the store has the CA's key.
func writeAdminFiles(cfg *Config, store *fsm.Store, boot *bootstrap.Bootstrapper, admin *adminKubeconfig) error {
	if _, err := clusterkeys.Load(store.View()); err != nil { // the bootstrap has not run yet
		return err
	}
	if secrets := boot.Secrets(); secrets != nil {
		for role, file := range map[string]string{pki.RoleServer: serverTokenFile, pki.RoleAgent: agentTokenFile} {
			token := secrets.Token(role).String()
			if err := datadir.WriteFile(cfg.path(file), []byte(token+"\n")); err != nil {
				return err
			}
		}
	}
	// Write the kubeconfig only if it is known to be missing. After any other error from Stat, it is left alone.
	if _, err := os.Stat(cfg.path(kubeconfigFile)); errors.Is(err, os.ErrNotExist) {
		if err := admin.write(); err != nil {
			return err
		}
	}
	if err := os.Remove(cfg.path(bootstrapFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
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

// adminKubeconfig is the administrator's kubeconfig in the data directory. It has a context for each server.
type adminKubeconfig struct {
	cfg     *Config
	store   *fsm.Store
	members func() []consensus.Member
	mu      sync.Mutex // guards the file
}

// write replaces the file with a kubeconfig with a new certificate.
func (k *adminKubeconfig) write() error {
	cluster, err := clusterkeys.Load(k.store.View())
	if err != nil {
		return err
	}
	return k.issue(cluster)
}

func (k *adminKubeconfig) issue(cluster clusterkeys.Cluster) error {
	if err := cluster.Trust.CheckClock(time.Now()); err != nil {
		return err
	}
	pair, err := cluster.Authority.Issue(pki.Subject{User: usernames.AdminUser, Groups: []string{auth.AdminGroup}}, time.Now())
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.save(pki.NewIdentity(pair, cluster.Trust).Kubeconfig(k.cfg.clientURL(), usernames.AdminUser))
}

// run keeps the file usable until ctx is canceled. It does not recreate a kubeconfig that was deleted.
func (k *adminKubeconfig) run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { k.keepValid(ctx) })
	k.followServers(ctx)
	wg.Wait()
}

// keepValid replaces a certificate that has expired or is not valid yet. The file is normally renewed along with the server's
// certificate, but its dates differ if it was written while the clock was wrong.
func (k *adminKubeconfig) keepValid(ctx context.Context) {
	for wait := time.Duration(0); sleep.For(ctx, wait); wait = datesInterval {
		if !adminCertificateInvalid(k.cfg, time.Now()) {
			continue
		}
		if err := k.write(); err != nil {
			k.cfg.Log.Warn("cannot renew the kubeconfig; will retry", "file", k.cfg.path(kubeconfigFile), "error", err)
		}
	}
}

// adminCertificateInvalid reports whether the administrator's certificate in the kubeconfig has expired or is not valid yet.
// It is false for a file that is missing or cannot be read, so that such a file is left alone.
func adminCertificateInvalid(cfg *Config, now time.Time) bool {
	content, err := os.ReadFile(cfg.path(kubeconfigFile))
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
func (k *adminKubeconfig) followServers(ctx context.Context) {
	written := map[string]string{}
	for sleep.UntilBeat(ctx, contextsInterval) {
		servers := k.servers()
		if maps.Equal(servers, written) {
			continue
		}
		written = servers
		if err := k.update(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			k.cfg.Log.Warn("cannot add contexts for new servers to the kubeconfig", "file", k.cfg.path(kubeconfigFile), "error", err)
		}
	}
}

func (k *adminKubeconfig) update() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	content, err := os.ReadFile(k.cfg.path(kubeconfigFile))
	if err != nil {
		return err
	}
	return k.save(content)
}

// save adds the servers' contexts to content, and writes the file if that changes it.
func (k *adminKubeconfig) save(content []byte) error {
	complete, err := kubeconfig.WithServers(content, k.servers())
	if err != nil || bytes.Equal(complete, content) {
		return err
	}
	return datadir.WriteFile(k.cfg.path(kubeconfigFile), complete)
}

func (k *adminKubeconfig) servers() map[string]string {
	urls := map[string]string{}
	for _, m := range k.members() {
		urls[m.Name] = "https://" + m.Address
	}
	return urls
}
