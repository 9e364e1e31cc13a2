package kubeconfig

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/holt-project/holt/internal/terminal"
)

const pluginGroup = "client.authentication.k8s.io"

// runPlugin gets a credential as kubectl does. It sets no time limit, because the plugin may wait for a person.
func runPlugin(ctx context.Context, p *clientcmdapi.ExecConfig, cluster *clientcmdapi.Cluster, unattended bool) (credential, error) {
	interactive := !unattended && terminal.Interactive() && p.InteractiveMode != clientcmdapi.NeverExecInteractiveMode
	input, err := pluginInput(p, cluster, interactive)
	if err != nil {
		return credential{}, err
	}

	var out boundedOutput
	cmd := exec.CommandContext(ctx, p.Command, p.Args...)
	cmd.Stdout = &out
	cmd.Env = append(os.Environ(), "KUBERNETES_EXEC_INFO="+string(input))
	cmd.WaitDelay = 100 * time.Millisecond // a browser may inherit the output and keep it open
	if !unattended {
		cmd.Stderr = os.Stderr
		cmd.WaitDelay = 5 * time.Second
	}
	for _, v := range p.Env {
		cmd.Env = append(cmd.Env, v.Name+"="+v.Value)
	}
	if interactive {
		cmd.Stdin = os.Stdin
	}

	if err := cmd.Start(); err != nil {
		return credential{}, fmt.Errorf("cannot start the credential plugin (%w): %s", err, cmp.Or(p.InstallHint, "install it"))
	}
	// ErrWaitDelay means that the plugin succeeded, but one of its children kept the output open.
	if err := cmd.Wait(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return credential{}, fmt.Errorf("the credential plugin %s failed: %w", p.Command, err)
	}

	var answer struct {
		APIVersion string
		Status     credential
	}
	// The decoding error is left out, because it could quote a part of the credential.
	if json.Unmarshal(out, &answer) != nil || answer.APIVersion != p.APIVersion || answer.Status.empty() {
		return credential{}, fmt.Errorf("the credential plugin %s must print an ExecCredential with the apiVersion %s and a token or a certificate",
			p.Command, p.APIVersion)
	}
	return answer.Status, nil
}

// pluginInput returns the ExecCredential that the plugin receives in KUBERNETES_EXEC_INFO.
func pluginInput(p *clientcmdapi.ExecConfig, cluster *clientcmdapi.Cluster, interactive bool) ([]byte, error) {
	switch {
	case p.APIVersion != pluginGroup+"/v1" && p.APIVersion != pluginGroup+"/v1beta1":
		return nil, fmt.Errorf("the apiVersion of the credential plugin must be %s/v1 or v1beta1", pluginGroup)
	case p.InteractiveMode == clientcmdapi.AlwaysExecInteractiveMode && !interactive:
		return nil, errors.New("the credential plugin is interactive, but the standard input is not a terminal")
	}
	spec := map[string]any{"interactive": interactive}
	if p.ProvideClusterInfo {
		authority, err := inlineOrFile(cluster.CertificateAuthorityData, cluster.CertificateAuthority)
		if err != nil {
			return nil, err
		}
		info := map[string]any{"server": cluster.Server, "tls-server-name": cluster.TLSServerName, "certificate-authority-data": authority}
		if cluster.ProxyURL != "" {
			info["proxy-url"] = cluster.ProxyURL
		}
		if config, ok := cluster.Extensions[pluginGroup+"/exec"]; ok {
			info["config"] = config
		}
		spec["cluster"] = info
	}
	return json.Marshal(map[string]any{"apiVersion": p.APIVersion, "kind": "ExecCredential", "spec": spec})
}

// boundedOutput collects up to maxFile bytes, and fails after that.
type boundedOutput []byte

func (b *boundedOutput) Write(p []byte) (int, error) {
	if len(*b)+len(p) > maxFile {
		return 0, errors.New("its output is too long")
	}
	*b = append(*b, p...)
	return len(p), nil
}
