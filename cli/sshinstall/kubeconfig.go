package sshinstall

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	corev1 "k8s.io/api/core/v1"
	v1 "k8s.io/client-go/tools/clientcmd/api/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/shellword"
	"github.com/holt-project/holt/internal/yamlfile"
)

const (
	defaultContext = "holt"
	// userSuffix follows the context's name in the name of its credentials. It marks the entries that a later run may replace.
	userSuffix = "-installer"
	apiTimeout = 30 * time.Second
)

// chooseContext finds a name for the context that no other cluster uses. authority is nil for a new cluster.
func (r *run) chooseContext(authority []byte) error {
	r.kubeconfigFiles = slices.DeleteFunc(filepath.SplitList(r.Kubeconfig), func(file string) bool { return file == "" })
	if len(r.kubeconfigFiles) == 0 {
		return errors.New("there is no file for the kubeconfig; name one with --kubeconfig")
	}
	all, err := readAll(r.kubeconfigFiles)
	if err != nil {
		return err
	}
	if r.Context != "" {
		r.contextName = r.Context
		if !mayUse(all, r.Context, authority) {
			return fmt.Errorf("%s already uses the name %q; choose another --context", r.Kubeconfig, r.Context)
		}
		return nil
	}
	// A name from an earlier run comes first, because an earlier name may have become free since.
	for _, user := range all.AuthInfos {
		name, ok := strings.CutSuffix(user.Name, userSuffix)
		if ok && mayUse(all, name, authority) {
			r.contextName = name
			return nil
		}
	}
	r.contextName = defaultContext
	for n := 2; !mayUse(all, r.contextName, authority); n++ {
		r.contextName = fmt.Sprint(defaultContext, n)
	}
	return nil
}

// nameFamily matches the name of a context, and the names of the contexts for the cluster's other servers.
func nameFamily(name string) *regexp.Regexp {
	return regexp.MustCompile(`^` + regexp.QuoteMeta(name) + `(-[0-9]+)?$`)
}

// mayUse reports whether the name and its numbered variants are free, or were written for this cluster by an earlier run.
func mayUse(config v1.Config, name string, authority []byte) bool {
	family := nameFamily(name)
	own := map[string]bool{}
	for _, c := range config.Contexts {
		if !family.MatchString(c.Name) {
			continue
		}
		if c.Context.AuthInfo != name+userSuffix {
			return false
		}
		own[c.Name] = true
	}
	for _, c := range config.Clusters {
		isThisCluster := len(authority) > 0 && bytes.Equal(c.Cluster.CertificateAuthorityData, authority)
		if family.MatchString(c.Name) && (!own[c.Name] || !isThisCluster) {
			return false
		}
	}
	hasUser := slices.ContainsFunc(config.AuthInfos, func(u v1.NamedAuthInfo) bool { return u.Name == name+userSuffix })
	return !hasUser || len(own) > 0
}

// readAll concatenates the files. The first current context wins.
func readAll(files []string) (v1.Config, error) {
	var all v1.Config
	for _, file := range files {
		var c v1.Config
		if err := readYAML(file, &c); err != nil {
			return all, err
		}
		if all.CurrentContext == "" {
			all.CurrentContext = c.CurrentContext
		}
		all.Clusters = append(all.Clusters, c.Clusters...)
		all.Contexts = append(all.Contexts, c.Contexts...)
		all.AuthInfos = append(all.AuthInfos, c.AuthInfos...)
	}
	return all, nil
}

// readYAML treats a missing file as empty. It accepts UTF-16, which PowerShell writes.
func readYAML(file string, into any) error {
	content, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		content, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	}
	if err == nil {
		err = yamlfile.UnmarshalShared(content, into)
	}
	if err != nil {
		return fmt.Errorf("kubeconfig %s: %w; fix it, or choose another file with --kubeconfig", file, err)
	}
	return nil
}

// writeKubeconfig adds the cluster to the user's kubeconfig, and reports whether its context is the current one.
func (r *run) writeKubeconfig(ctx context.Context) (isCurrent bool, err error) {
	hosts := r.apiAddresses(ctx)
	addresses, err := kubeconfig.ParseAddresses(hosts)
	if err != nil {
		return false, fmt.Errorf("the servers' addresses: %w", err)
	}
	output, err := r.runOnServer("kubeconfig", "--user="+r.User, "--role=cluster-admin", "--address="+strings.Join(hosts, ","))
	if err != nil {
		return false, err
	}
	id, err := identityIn(output)
	if err != nil {
		return false, fmt.Errorf("%s returned an invalid kubeconfig: %w", r.server.destination, err)
	}
	// The user may have edited the file during the installation.
	if err := r.chooseContext(id.AuthorityPEM); err != nil {
		return false, err
	}
	isCurrent, err = addContexts(r.kubeconfigFiles, r.contextName, addresses, id)
	if err != nil {
		return false, fmt.Errorf("write the kubeconfig: %w", err)
	}
	r.printf("Saved the context %q in %s.\n", r.contextName, r.kubeconfigFiles[0])
	return isCurrent, nil
}

// identityIn returns the CA, the certificate and the key in a server's kubeconfig. Nothing else in that file may be used,
// because fields such as exec, tokenFile and proxy-url would give the server control over the laptop.
func identityIn(text string) (pki.Identity, error) {
	var config v1.Config
	// The parser's error is left out, because it may quote the key.
	if yaml.Unmarshal([]byte(text), &config) != nil || len(config.Clusters) == 0 || len(config.AuthInfos) == 0 {
		return pki.Identity{}, errors.New("it has no cluster or no user")
	}
	user := config.AuthInfos[0].AuthInfo
	id := pki.Identity{
		Pair:         pki.Pair{CertPEM: user.ClientCertificateData, KeyPEM: user.ClientKeyData},
		AuthorityPEM: config.Clusters[0].Cluster.CertificateAuthorityData,
	}
	pair, err := tls.X509KeyPair(id.CertPEM, id.KeyPEM)
	if err != nil {
		return pki.Identity{}, fmt.Errorf("the user's certificate and key: %w", err)
	}
	// The CA decides which context is replaced, so a server must not be able to claim the CA of another cluster.
	if !id.Trust().Trusts(pair.Leaf) {
		return pki.Identity{}, errors.New("its CA has not signed the user's certificate")
	}
	return id, nil
}

// apiAddresses returns the addresses for the kubeconfig. The DNS name comes first, followed by the servers that answer.
func (r *run) apiAddresses(ctx context.Context) []string {
	var addresses []string
	if names := r.tlsNames(); len(names) > 0 {
		address := net.JoinHostPort(names[0], strconv.Itoa(int(r.server.port())))
		wasRequested := len(r.TLSNames) > 0
		if wasRequested || r.laptopReaches(ctx, target{Address: address, AuthorityPEM: r.server.Service.AuthorityPEM}) {
			addresses = append(addresses, address)
		}
	}
	var unanswered []string
	for _, m := range filter(r.machines, (*remote).isServer) {
		// A public address comes first, because it keeps working when the laptop leaves the private network.
		candidates := slices.DeleteFunc([]netip.Addr{m.public, m.address}, func(a netip.Addr) bool { return !a.IsValid() })
		if m.hasSecondAddress() && !m.Service.ExternalAPI {
			candidates = candidates[1:]
		}
		index := slices.IndexFunc(candidates, func(a netip.Addr) bool { return r.laptopReaches(ctx, m.target(a)) })
		if index >= 0 {
			addresses = append(addresses, m.at(candidates[index]))
		} else if len(candidates) > 0 {
			unanswered = append(unanswered, m.at(candidates[0]))
		}
	}
	return append(addresses, unanswered...)
}

// addContexts writes a context for each address into the first file. It edits the file as plain YAML, so that keys
// which it does not know survive. The current context changes only if there was none.
func addContexts(files []string, name string, addresses kubeconfig.Addresses, id pki.Identity) (isCurrent bool, err error) {
	all, err := readAll(files)
	if err != nil {
		return false, err
	}
	file := files[0]
	if resolved, err := filepath.EvalSymlinks(file); err == nil { // otherwise the rename would replace the link
		file = resolved
	}
	var document map[string]any
	if err := readYAML(file, &document); err != nil {
		return false, err
	}
	if document == nil {
		document = map[string]any{"apiVersion": "v1", "kind": "Config"}
	}

	user := name + userSuffix
	setEntry(document, "user", user, v1.AuthInfo{ClientCertificateData: id.CertPEM, ClientKeyData: id.KeyPEM})
	for i, cluster := range withEarlierServers(addresses.Clusters(id.AuthorityPEM), all, name) {
		entry := name
		if i > 0 {
			entry = fmt.Sprint(name, "-", i+1)
		}
		setEntry(document, "cluster", entry, cluster.Cluster)
		// An existing context stays, because the user may have set its namespace.
		if !slices.ContainsFunc(all.Contexts, func(c v1.NamedContext) bool { return c.Name == entry }) {
			setEntry(document, "context", entry, v1.Context{Cluster: entry, AuthInfo: user})
		}
	}
	if all.CurrentContext == "" {
		all.CurrentContext = name
		document["current-context"] = name
	}

	content, err := yaml.Marshal(document)
	if err != nil {
		return false, err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return false, err
	}
	return all.CurrentContext == name, datadir.WriteFile(file, content)
}

// withEarlierServers appends the entries that an earlier run wrote for servers which are not listed this time.
func withEarlierServers(issued []v1.NamedCluster, all v1.Config, name string) []v1.NamedCluster {
	clusters := slices.Clone(issued)
	family := nameFamily(name)
	for _, earlier := range all.Clusters {
		hasSameURL := func(c v1.NamedCluster) bool { return c.Cluster.Server == earlier.Cluster.Server }
		if family.MatchString(earlier.Name) && !slices.ContainsFunc(clusters, hasSameURL) {
			clusters = append(clusters, earlier)
		}
	}
	return clusters
}

// setEntry adds or replaces a user, a cluster or a context.
func setEntry(document map[string]any, kind, name string, value any) {
	entries, _ := document[kind+"s"].([]any) // readAll has checked the types, so the list can only be missing
	entries = slices.DeleteFunc(entries, func(entry any) bool {
		fields, _ := entry.(map[string]any)
		return fields["name"] == name
	})
	document[kind+"s"] = append(entries, map[string]any{"name": name, kind: value})
}

// contextFlags returns the flags with which another command uses the new context.
func (r *run) contextFlags() string {
	flags := "--context " + shellword.Quote(r.contextName)
	if !r.KubeconfigIsDefault {
		flags += " --kubeconfig " + shellword.Quote(r.Kubeconfig)
	}
	return flags
}

// tryContext lists the nodes as kubectl would, which uses only the context's own address.
func tryContext(ctx context.Context, paths, name string) error {
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	selected, err := kubeconfig.LoadContext(paths, name)
	if err != nil {
		return err
	}
	api, err := selected.Connect(ctx, "holt")
	if err != nil {
		return err
	}
	defer api.Close()
	_, err = listNodes(ctx, api)
	return err
}

func listNodes(ctx context.Context, api *client.Client) ([]corev1.Node, error) {
	var nodes corev1.NodeList
	err := api.Do(ctx, client.Request{Method: "GET", Path: "/api/v1/nodes"}, &nodes)
	return nodes.Items, err
}
