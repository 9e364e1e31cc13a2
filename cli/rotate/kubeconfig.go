package rotate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
)

func connect(ctx context.Context, paths, contextName, userAgent string) (*client.Client, error) {
	current, err := kubeconfig.LoadContext(paths, contextName)
	if err != nil {
		return nil, err
	}
	return current.ConnectAll(ctx, userAgent)
}

// switchKubeconfig switches to a kubeconfig for the new CA. A server renews its own admin.kubeconfig, and an earlier run may
// have written NewKubeconfig. Otherwise it writes that file.
func (r *run) switchKubeconfig(ctx context.Context) error {
	authority, err := r.api.Fetch(ctx, join.PathCA)
	if err != nil {
		return err
	}
	// hasAuthority returns false for a file that cannot be loaded. That is safe, because writeKubeconfig never replaces a
	// file.
	path := r.Kubeconfig
	contextName := r.Context
	if !hasAuthority(path, contextName, authority) {
		path = r.NewKubeconfig
		contextName = "" // the new file has contexts of its own
	}
	if !hasAuthority(path, contextName, authority) {
		if err := r.writeKubeconfig(ctx, authority); err != nil {
			return err
		}
	}
	api, err := connect(ctx, path, contextName, r.UserAgent)
	if err != nil {
		return err
	}
	// Run closes the new client, even if the check below fails.
	r.api.Close()
	r.api = api
	if _, err := r.ask(ctx, nil); err != nil {
		return fmt.Errorf("%s does not work: %w", path, err)
	}
	r.Kubeconfig = path
	r.Context = contextName
	fmt.Fprintf(r.Out, "The kubeconfig %s contains the new CA and has been tested. Use it from now on.\n", path)
	return nil
}

func hasAuthority(paths, contextName string, authority []byte) bool {
	current, err := kubeconfig.LoadContext(paths, contextName)
	return err == nil && current.IsOf(authority)
}

// writeKubeconfig gets a certificate from the new CA, and writes NewKubeconfig. It fails if that file exists.
func (r *run) writeKubeconfig(ctx context.Context, authority []byte) error {
	_, err := os.Lstat(r.NewKubeconfig)
	if err == nil {
		return fmt.Errorf("%s already exists: rename it, or choose another file with --new-kubeconfig", r.NewKubeconfig)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; choose another file with --new-kubeconfig", err)
	}
	csr, key, err := pki.NewRequest()
	if err != nil {
		return err
	}
	cert, err := join.RenewAdmin(ctx, r.api, csr)
	if err != nil {
		return err
	}
	var list holtapi.MemberList
	if err := r.api.Do(ctx, client.Request{Method: http.MethodGet, Path: join.PathMembers}, &list); err != nil {
		return err
	}
	servers := map[string]string{}
	for _, m := range list.Members {
		servers[m.Name] = "https://" + m.Address
	}
	id := pki.Identity{Pair: pki.Pair{CertPEM: cert, KeyPEM: key}, AuthorityPEM: authority}
	content, err := kubeconfig.WithServers(id.Kubeconfig(r.api.Servers()[0], usernames.AdminUser), servers)
	if err != nil {
		return err
	}
	return datadir.WriteFile(r.NewKubeconfig, content)
}
