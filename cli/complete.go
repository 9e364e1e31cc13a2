package cli

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/kubeconfig"
)

// completionTimeout is short, because the user's shell is blocked until completion returns.
const completionTimeout = 2 * time.Second

// nameSource returns the candidates for shell completion.
type nameSource func(ctx context.Context, cmd *cobra.Command) ([]string, error)

// matching returns the candidates that begin with prefix. After an error it returns nothing, because a message would
// garble the line that the user is typing.
func (source nameSource) matching(cmd *cobra.Command, prefix string) []string {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	names, err := source(ctx, cmd)
	if err != nil {
		return nil
	}
	return withPrefix(names, prefix)
}

// withPrefix returns the names that begin with prefix. It skips names with a line break or a tab, which have a meaning
// in cobra's protocol with the shell.
func withPrefix(names []string, prefix string) []string {
	var matches []string
	for _, name := range names {
		if strings.HasPrefix(name, prefix) && !strings.ContainsAny(name, "\n\t") {
			matches = append(matches, name)
		}
	}
	return matches
}

// completeFlag completes the value of a flag that the command already has.
func completeFlag(cmd *cobra.Command, flag string, source nameSource) {
	complete := func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return source.matching(cmd, typed), cobra.ShellCompDirectiveNoFileComp
	}
	_ = cmd.RegisterFlagCompletionFunc(flag, complete) // fails only for an unknown flag, or the second time
}

// completeArgument completes a command's only argument.
func completeArgument(source nameSource) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return source.matching(cmd, typed), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeObject completes an object of one of the kinds, written as KIND/NAME or as KIND NAME.
func completeObject(kinds []holtapi.DiagnosedKind) cobra.CompletionFunc {
	namesOf := func(cmd *cobra.Command, kindWord, prefix string) []string {
		kind, _ := holtapi.DiagnosedKindNamed(kindWord)
		if !slices.Contains(kinds, kind) {
			return nil
		}
		return objectNames(holtapi.GroupResource(kind.Resource).WithVersion("v1"), kind.Namespaced()).matching(cmd, prefix)
	}
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		kindWord, prefix, hasKind := strings.Cut(typed, "/")
		switch {
		case len(args) == 1:
			return namesOf(cmd, args[0], typed), cobra.ShellCompDirectiveNoFileComp
		case len(args) > 1:
			return nil, cobra.ShellCompDirectiveNoFileComp
		case hasKind:
			return prepend(kindWord+"/", namesOf(cmd, kindWord, prefix)), cobra.ShellCompDirectiveNoFileComp
		}
		var words []string
		for _, kind := range kinds {
			words = append(words, kind.Name+"/")
		}
		return withPrefix(words, typed), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}

func prepend(prefix string, names []string) []string {
	var prefixed []string
	for _, name := range names {
		prefixed = append(prefixed, prefix+name)
	}
	return prefixed
}

func oneOf(names ...string) nameSource {
	return func(context.Context, *cobra.Command) ([]string, error) { return names, nil }
}

func contextNames(_ context.Context, cmd *cobra.Command) ([]string, error) {
	return kubeconfig.ContextNames(cmp.Or(flagValue(cmd, "kubeconfig"), adminKubeconfig))
}

// fromCluster returns a source that asks the cluster which the command's flags select.
func fromCluster(list func(ctx context.Context, c *client.Client, namespace string) ([]string, error)) nameSource {
	return func(ctx context.Context, cmd *cobra.Command) ([]string, error) {
		cluster := clusterOf(cmd)
		selected, err := cluster.load()
		if err != nil {
			return nil, err
		}
		selected.Unattended = true
		c, err := selected.ConnectAll(ctx, "holt/"+version)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		return list(ctx, c, cmp.Or(flagValue(cmd, "namespace"), selected.Namespace))
	}
}

var (
	allNamespaces = objectNames(corev1.SchemeGroupVersion.WithResource("namespaces"), false)
	nodeNames     = objectNames(corev1.SchemeGroupVersion.WithResource("nodes"), false)
	podNames      = objectNames(corev1.SchemeGroupVersion.WithResource("pods"), true)
	claimNames    = objectNames(corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims"), true)
)

// namespaceNames falls back on the context's namespace for a user who may not list namespaces.
func namespaceNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	names, err := allNamespaces(ctx, cmd)
	if !apierrors.IsForbidden(err) {
		return names, err
	}
	cluster := clusterOf(cmd)
	selected, err := cluster.load()
	if err != nil {
		return nil, err
	}
	return []string{selected.Namespace}, nil
}

// acceptMetadata asks for a list without the objects' content.
const acceptMetadata = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"

func objectNames(resource schema.GroupVersionResource, namespaced bool) nameSource {
	return fromCluster(func(ctx context.Context, c *client.Client, namespace string) ([]string, error) {
		if !namespaced {
			namespace = ""
		}
		request := client.Request{
			Method: http.MethodGet,
			Path:   client.Path(resource, namespace, "", ""),
			Header: http.Header{"Accept": {acceptMetadata}},
		}
		var list metav1.PartialObjectMetadataList
		if err := c.Do(ctx, request, &list); err != nil {
			return nil, err
		}
		var names []string
		for _, object := range list.Items {
			names = append(names, object.Name)
		}
		return names, nil
	})
}
