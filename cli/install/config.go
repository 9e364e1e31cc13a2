package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/yamlfile"
)

const tokenFile = "/etc/holt/token"

func configFile(role string) string { return "/etc/holt/" + role + ".yaml" }

// Service is one unit of the machine.
type Service struct {
	Role string
	// Config has the keys of the unit's configuration file.
	Config map[string]any
}

// RunsPods reports whether the service has an agent.
func (s Service) RunsPods() bool {
	agent, _ := yamlfile.Bool(fmt.Sprint(s.Config["agent"]))
	return s.Role == pki.RoleAgent || agent
}

func (s Service) unit() string { return "holt@" + s.Role }

func (s Service) dataDir() string {
	if dir, ok := s.Config["data-dir"].(string); ok {
		return path.Join("/", dir) // systemd starts a service in /
	}
	return "/var/lib/holt/" + s.Role
}

// trust returns the CAs of the cluster that the service belongs to. They are empty before it has joined.
func (s Service) trust(root string) pki.Trust { return s.identity(root).Trust() }

func (s Service) identity(root string) pki.Identity {
	// An identity that cannot be loaded counts as not having joined.
	id, _ := pki.LoadIdentity(root + s.dataDir() + "/tls")
	return id
}

// configured returns the services that have a configuration file, the server first. Beside a unit in use, a disabled
// unit is left out.
func (i *Installer) configured(ctx context.Context) ([]Service, error) {
	var all, inUse []Service
	for _, role := range []string{pki.RoleServer, pki.RoleAgent} {
		content, err := os.ReadFile(i.Root + configFile(role))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		s := Service{Role: role}
		if err == nil {
			err = yamlfile.Unmarshal(content, &s.Config)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", configFile(role), err)
		}
		if !slices.ContainsFunc(all, Service.RunsPods) { // otherwise agent.yaml is the server's --agent-config
			all = append(all, s)
		}
		// systemctl answers "no" by failing, so any error counts as no.
		if i.systemctl(ctx, "is-enabled", s.unit()) == nil || i.systemctl(ctx, "is-active", s.unit()) == nil {
			inUse = append(inUse, s)
		}
	}
	if len(inUse) > 0 {
		return inUse, nil
	}
	return all, nil
}

// plan returns the services to run, and the configuration files to write. The settings go to the service of the token's
// role, or to the first service.
func (i *Installer) plan(ctx context.Context) (services []Service, writes []file, err error) {
	if services, err = i.configured(ctx); err != nil {
		return nil, nil, err
	}
	config := map[string]any{}
	token := pki.Token{Role: pki.RoleServer}
	if i.Token != "" {
		if token, err = pki.ParseToken(plainASCII(i.Token)); err != nil {
			return nil, nil, err
		}
	} else if len(services) > 0 {
		token.Role = services[0].Role
	}
	if len(services) == 0 {
		for _, role := range []string{pki.RoleServer, pki.RoleAgent} {
			if role == pki.RoleServer && i.Restore != nil {
				continue // the data may be from an interrupted install, and Restore rejects any other
			}
			// trust is empty for an identity that cannot be loaded, so that counts as never having run.
			if (Service{Role: role}).trust(i.Root).ClusterID() != "" {
				return nil, nil, fmt.Errorf("holt %s has run on this machine without a systemd unit; to keep its data, stop it "+
					"and add its flags to %s; %s", role, configFile(role), resetAdvice)
			}
		}
		services = []Service{{Role: token.Role}}
		if token.Role == pki.RoleServer {
			config["agent"] = true
		}
	}
	at := slices.IndexFunc(services, func(s Service) bool { return s.Role == token.Role })
	if at < 0 {
		return nil, nil, fmt.Errorf("the token has the role %s, but this machine has the role %s; use another token; %s",
			token.Role, services[0].Role, resetAdvice)
	}
	s := &services[at]
	maps.Copy(config, s.Config)
	maps.Copy(config, i.Settings)
	if i.Token != "" {
		delete(config, "token")
		config["token-file"] = tokenFile
		writes = append(writes, file{path: tokenFile, content: []byte(token.String() + "\n"), mode: 0o600})
	}
	if err := i.checkRestore(s.Role, config); err != nil {
		return nil, nil, err
	}
	if err := i.checkJoin(ctx, *s, config, token); err != nil {
		return nil, nil, err
	}
	if len(config) > 0 && !reflect.DeepEqual(config, s.Config) {
		content, err := yaml.Marshal(config)
		if err != nil {
			return nil, nil, err
		}
		writes = append(writes, file{path: configFile(s.Role), content: content, mode: 0o600, keepOld: true})
	}
	s.Config = config
	return services, writes, nil
}

// resetAdvice ends the messages whose last resort is a reset.
const resetAdvice = "to start over, run holt reset --dry-run to see which state, keys and volumes a reset would delete"

// checkRestore rejects a restore whose result the service would not run.
func (i *Installer) checkRestore(role string, config map[string]any) error {
	switch {
	case i.Restore == nil:
		return nil
	case i.Token != "" || i.Settings["join"] != nil:
		return errors.New("--restore cannot be used with --join or a token: restore the first machine, and then join the others without --restore")
	case role != pki.RoleServer:
		return errors.New("--restore needs a server, but this machine is an agent; " + resetAdvice)
	case config["join"] != nil:
		return fmt.Errorf("--restore cannot be used on a server that joins others: remove the key join from %s", configFile(role))
	}
	// The restore runs in the user's directory, but the service runs in /.
	for _, key := range []string{"data-dir", "keyring", "s3-credentials-file", "s3-ca-file"} {
		if file, ok := config[key].(string); ok && file != "" && !path.IsAbs(file) {
			return fmt.Errorf("--%s %s: use an absolute path, because the setting is saved for the service", key, file)
		}
	}
	return nil
}

// checkJoin rejects a new configuration with which the service would not enter the cluster that the user means.
// A service whose identity cannot be loaded counts as not having joined.
func (i *Installer) checkJoin(ctx context.Context, s Service, config map[string]any, token pki.Token) error {
	if servers, ok := i.Settings["join"].(string); ok {
		for server := range strings.SplitSeq(servers, ",") {
			if _, err := join.URL(server); err != nil {
				return fmt.Errorf("--join: %w", err)
			}
		}
		if config["token-file"] == nil && config["token"] == nil && s.trust(i.Root).ClusterID() == "" {
			return errors.New("--join needs --token-file: copy the file server-token or agent-token from /var/lib/holt/server on the first machine")
		}
	}
	if i.Token == "" {
		return nil
	}
	if config["join"] == nil {
		return errors.New("a token needs --join https://HOST:6443")
	}
	own := s.identity(i.Root)
	if own.Trust().ClusterID() == "" || own.Trust().Find(token.Fingerprint) != nil {
		return nil
	}
	// IsOwnToken is also false if no server answers.
	if !i.IsOwnToken(ctx, serverURLs(config["join"]), own, token) {
		return errors.New("this machine belongs to another cluster, not the one that issued the token, or it has missed a rotation " +
			"and cannot reach the servers; check --join, and use a token from this machine's cluster; " + resetAdvice)
	}
	if s.Role == pki.RoleServer {
		return fmt.Errorf("this server has missed a rotation of the cluster's CA, and cannot join with its old data; "+
			"run: systemctl stop %s && mv -T %s %[2]s.old; then repeat this command", s.unit(), s.dataDir())
	}
	return nil
}

// serverURLs returns the valid addresses in the setting join, which is a list or a string with commas.
func serverURLs(setting any) (urls []string) {
	items, isList := setting.([]any)
	if !isList {
		items = []any{setting}
	}
	for _, item := range items {
		for address := range strings.SplitSeq(fmt.Sprint(item), ",") {
			if url, err := join.URL(strings.TrimSpace(address)); err == nil {
				urls = append(urls, url)
			}
		}
	}
	return urls
}

// plainASCII undoes what an editor may do to ASCII text: a byte order mark, and UTF-16 in either byte order.
func plainASCII(text string) string {
	return strings.NewReplacer("\xef\xbb\xbf", "", "\xff", "", "\xfe", "", "\x00", "").Replace(text)
}
