package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/engine"
	"github.com/holt-project/holt/cli/push"
)

type pushOptions struct {
	cluster           clusterFlags
	output            outputFlag
	namespace, engine string
}

// pushedImage is the JSON of holt push.
type pushedImage struct {
	Reference  string `json:"reference"`
	Layers     int    `json:"layers"`
	SentLayers int    `json:"sentLayers"`
	SentBytes  int64  `json:"sentBytes"`
}

var engineNames = oneOf("docker", "podman", "buildah")

func newPush() *cobra.Command {
	var o pushOptions
	cmd := &cobra.Command{
		Use:   "push SOURCE [NAME[:TAG]]",
		Short: "Push an image to the cluster's servers, without a registry",
		Long: `Push an image to the cluster's servers, without a registry.

SOURCE is an image in your Docker, Podman or Buildah, an archive, an OCI layout directory, or - to read an
archive from standard input. NAME and TAG default to the last part of the image's own name. Only the layers
that the namespace does not have yet are sent.

The command prints the image name to use in a pod: holt.local/NAMESPACE/NAME:TAG@DIGEST. Only pods in that
namespace can use the image.`,
		Example: `  holt push shop:1
  holt push ./shop.tar shop:2 -n staging`,
		Args: arguments("SOURCE", "[NAME[:TAG]]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := o.run(cmd, args[0], cmp.Or(args[1:]...))
			if err != nil && cmd.Context().Err() != nil {
				return errors.New("the push was interrupted; run the command again to send the remaining layers")
			}
			return err
		},
	}
	o.cluster.add(cmd)
	namespaceFlag(cmd, &o.namespace, "namespace to push to (default: the context's namespace)")
	cmd.Flags().StringVar(&o.engine, "engine", "",
		"container engine to read the image from: docker, podman or buildah (default: the first that has the image)")
	completeFlag(cmd, "engine", engineNames)
	o.output.add(cmd)
	return cmd
}

// run pushes the image and prints its reference. Progress goes to stderr, where a failed write is ignored.
func (o pushOptions) run(cmd *cobra.Command, from, name string) error {
	ctx := cmd.Context()
	stderr := cmd.ErrOrStderr()
	source, err := o.source(ctx, from)
	if err != nil {
		return err
	}
	if source.Engine.Name != "" {
		name = cmp.Or(name, push.ShortName(from))
		fmt.Fprintf(stderr, "Reading %q from %s\n", from, source.Engine.Name)
	}

	// Reading the image takes a long time, so check the name and the cluster first.
	if name != "" {
		if _, err := push.Target(name, o.namespace, ""); err != nil {
			return err
		}
	}
	c, contextNamespace, err := o.cluster.connectAll(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.RequireLeader(ctx); err != nil {
		return err
	}
	pusher := push.New(c, stderr)
	if _, err := pusher.Platforms(ctx); err != nil {
		return err
	}

	source.Progress = stderr
	img, err := push.Open(ctx, source)
	if err != nil {
		return err
	}
	defer img.Close()
	name = cmp.Or(name, push.ShortName(img.Name()))
	if name == "" {
		return errors.New("the image has no name; pass NAME[:TAG] after the source")
	}
	target, err := push.Target(name, o.namespace, contextNamespace)
	if err != nil {
		return err
	}
	result, err := pusher.Push(ctx, img, target)
	if err != nil {
		return err
	}

	fmt.Fprintf(stderr, "Sent %d of %d layers, %.1f MiB\n", result.SentLayers, result.Layers, float64(result.SentBytes)/(1<<20))
	if o.output.isJSON() {
		return printJSON(cmd, pushedImage{
			Reference:  result.Reference.String(),
			Layers:     result.Layers,
			SentLayers: result.SentLayers,
			SentBytes:  result.SentBytes,
		})
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), result.Reference)
	return err
}

func (o pushOptions) source(ctx context.Context, from string) (push.Source, error) {
	if o.engine == "" && isImagePath(from) {
		return push.Source{Name: from}, nil
	}
	e, err := engine.FindImage(ctx, o.engine, from)
	return push.Source{Engine: e, Name: from}, err
}

// isImagePath reports whether from is a path rather than the name of an image. It is not enough that the path exists,
// because a program and its directory often have the same name as their image.
func isImagePath(from string) bool {
	// If Stat fails for any reason, the spelling of from decides.
	if _, err := os.Stat(filepath.Join(from, "oci-layout")); err == nil {
		return true
	}
	switch filepath.Ext(from) {
	case ".tar", ".gz", ".tgz", ".zst", ".tzst", ".oci":
		return true
	}
	return from == "-" || strings.HasPrefix(from, ".") || filepath.IsAbs(from)
}
