package impersonation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/server/auth"
)

// wildcardThreshold is the number of groups or extra values at which a constrained mode first tries to authorize all of
// them with a single wildcard check.
const wildcardThreshold = 4

// check runs all authorization checks of one mode.
type check struct {
	authz Authorizer
	mode  mode
}

// user returns the impersonated user if the mode allows the impersonation, and a Refusal otherwise.
func (c check) user(ctx context.Context, request auth.Attributes, wanted auth.User) (auth.User, error) {
	sender := request.User
	if c.mode.name == "associated-node" {
		sender = withoutNode(sender)
	}
	if c.mode.constrained() {
		onRequest := request
		onRequest.User = sender
		onRequest.Verb = "impersonate-on:" + c.mode.name + ":" + request.Verb
		if err := c.authorize(ctx, onRequest); err != nil {
			return auth.User{}, err
		}
	}
	u := wanted
	u.Groups = slices.Clone(wanted.Groups)
	if err := c.name(ctx, sender, &u); err != nil {
		return auth.User{}, err
	}
	if wanted.UID != "" {
		if err := c.authorize(ctx, c.attributesFor(sender, "uids", wanted.UID)); err != nil {
			return auth.User{}, err
		}
	}
	if err := c.groups(ctx, sender, wanted.Groups); err != nil {
		return auth.User{}, err
	}
	if err := c.extra(ctx, sender, wanted.Extra); err != nil {
		return auth.User{}, err
	}
	return withAuthenticationGroup(u), nil
}

// withoutNode replaces the user's extra fields with a list of their keys, so that one rule can cover a service account's
// pods on all nodes.
func withoutNode(u auth.User) auth.User {
	u.Extra = map[string][]string{"authentication.kubernetes.io/associated-node-keys": slices.Sorted(maps.Keys(u.Extra))}
	return u
}

// withAuthenticationGroup adds system:authenticated or system:unauthenticated, as authentication would.
func withAuthenticationGroup(u auth.User) auth.User {
	group := auth.AuthenticatedGroup
	switch {
	case u.Name == auth.Anonymous:
		group = auth.UnauthenticatedGroup
	case u.In(auth.UnauthenticatedGroup):
		return u
	}
	if !u.In(group) {
		u.Groups = append(u.Groups, group)
	}
	return u
}

func (c check) authorize(ctx context.Context, a auth.Attributes) error {
	if ok, reason := c.authz.Authorize(ctx, a); !ok {
		return &Refusal{a, reason}
	}
	return nil
}

// attributesFor returns the authorization check for one part of the wanted identity. In the legacy mode, users, groups and
// service accounts belong to the core API group.
func (c check) attributesFor(sender auth.User, resource, name string) auth.Attributes {
	a := auth.Attributes{User: sender, Verb: c.mode.verb(), Version: "v1", Resource: resource, Name: name, ResourceRequest: true}
	if c.mode.constrained() || resource == "uids" || resource == "userextras" {
		a.Group = authenticationv1.GroupName
	}
	return a
}

// name authorizes the user name, and adds the implicit groups of nodes and service accounts to u.
func (c check) name(ctx context.Context, sender auth.User, u *auth.User) error {
	a := c.attributesFor(sender, "users", u.Name)
	if node, ok := nodeName(u.Name); ok && c.mode.constrained() {
		a.Resource = "nodes"
		a.Name = node
		if c.mode.name == "associated-node" {
			a.Name = "*"
		}
		u.Groups = []string{auth.NodesGroup}
	}
	if namespace, name, ok := serviceAccount(u.Name); ok {
		a.Resource = "serviceaccounts"
		a.Namespace = namespace
		a.Name = name
		if len(u.Groups) == 0 {
			u.Groups = []string{auth.ServiceAccountsGroup, auth.ServiceAccountsGroup + ":" + namespace}
		}
	}
	return c.authorize(ctx, a)
}

func (c check) groups(ctx context.Context, sender auth.User, groups []string) error {
	if c.mode.constrained() {
		if slices.Contains(groups, "") {
			return &Refusal{c.attributesFor(sender, "groups", ""), "impersonating the empty string group is not allowed"}
		}
		for _, privileged := range []string{auth.AdminGroup, auth.ServersGroup} { // these groups would bypass every constraint
			if slices.Contains(groups, privileged) {
				return &Refusal{c.attributesFor(sender, "groups", privileged), "impersonating the " + privileged + " group is not allowed"}
			}
		}
		// The wildcard is only a shortcut. If it is denied, each group is checked below.
		if len(groups) >= wildcardThreshold && c.authorize(ctx, c.attributesFor(sender, "groups", "*")) == nil {
			return nil
		}
	}
	for _, g := range groups {
		if err := c.authorize(ctx, c.attributesFor(sender, "groups", g)); err != nil {
			return err
		}
	}
	return nil
}

func (c check) extra(ctx context.Context, sender auth.User, extra map[string][]string) error {
	values := 0
	for _, keyValues := range extra {
		values += len(keyValues)
	}
	if c.mode.constrained() && values > 0 {
		if err := validExtra(extra); err != nil {
			return &Refusal{c.attributesFor(sender, "userextras", ""), err.Error()}
		}
		everything := c.attributesFor(sender, "userextras", "*")
		everything.Subresource = "*"
		// The wildcard is only a shortcut. If it is denied, each value is checked below.
		if values >= wildcardThreshold && c.authorize(ctx, everything) == nil {
			return nil
		}
	}
	for _, key := range slices.Sorted(maps.Keys(extra)) {
		for _, value := range extra[key] {
			a := c.attributesFor(sender, "userextras", value)
			a.Subresource = key
			if err := c.authorize(ctx, a); err != nil {
				return err
			}
		}
	}
	return nil
}

// validExtra checks keys and values as they are in tokens and certificates.
func validExtra(extra map[string][]string) error {
	for key, values := range extra {
		switch {
		case key == "":
			return errors.New("impersonating the empty string key in extra is not allowed")
		case key != strings.ToLower(key):
			return fmt.Errorf("impersonating a non-lowercase key in extra is not allowed: %q", key)
		case slices.Contains(values, ""):
			return errors.New("impersonating the empty string value in extra is not allowed")
		}
		if err := validation.IsDomainPrefixedPath(field.NewPath("extra", "key"), key).ToAggregate(); err != nil {
			return fmt.Errorf("impersonating an invalid key in extra is not allowed: %w", err)
		}
	}
	return nil
}
