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

// many is from how many questions of one kind on a constrained mode first asks for all of them at once.
const many = 4

// check asks everything that one mode wants to know.
type check struct {
	authz Authorizer
	mode  mode
}

// user returns the user that a request is made for, or a Refusal.
func (c check) user(ctx context.Context, request auth.Attributes, wanted auth.User) (auth.User, error) {
	sender := request.User
	if c.mode.name == "associated-node" {
		sender = withoutNode(sender)
	}
	if c.mode.constrained() {
		on := request
		on.User = sender
		on.Verb = "impersonate-on:" + c.mode.name + ":" + request.Verb
		if err := c.ask(ctx, on); err != nil {
			return auth.User{}, err
		}
	}
	u := wanted
	u.Groups = slices.Clone(wanted.Groups)
	if err := c.name(ctx, sender, &u); err != nil {
		return auth.User{}, err
	}
	if wanted.UID != "" {
		if err := c.ask(ctx, c.about(sender, "uids", wanted.UID)); err != nil {
			return auth.User{}, err
		}
	}
	if err := c.groups(ctx, sender, wanted.Groups); err != nil {
		return auth.User{}, err
	}
	if err := c.extra(ctx, sender, wanted.Extra); err != nil {
		return auth.User{}, err
	}
	return identified(u), nil
}

// withoutNode is the sender whom a rule for all nodes of a service account's pods is about: only the names of what is
// known of it besides remain.
func withoutNode(u auth.User) auth.User {
	u.Extra = map[string][]string{"authentication.kubernetes.io/associated-node-keys": slices.Sorted(maps.Keys(u.Extra))}
	return u
}

// identified adds the group that authentication gives to everybody with an identity, or to everybody without.
func identified(u auth.User) auth.User {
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

func (c check) ask(ctx context.Context, a auth.Attributes) error {
	if ok, reason := c.authz.Authorize(ctx, a); !ok {
		return &Refusal{a, reason}
	}
	return nil
}

// about is the question for one thing that is wanted. The old mode finds names and groups in the core group.
func (c check) about(sender auth.User, resource, name string) auth.Attributes {
	a := auth.Attributes{User: sender, Verb: c.mode.verb(), Version: "v1", Resource: resource, Name: name, ResourceRequest: true}
	if c.mode.constrained() || resource == "uids" || resource == "userextras" {
		a.Group = authenticationv1.GroupName
	}
	return a
}

// name asks for the user name, and gives nodes and service accounts the groups that they have.
func (c check) name(ctx context.Context, sender auth.User, u *auth.User) error {
	a := c.about(sender, "users", u.Name)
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
	return c.ask(ctx, a)
}

func (c check) groups(ctx context.Context, sender auth.User, groups []string) error {
	if c.mode.constrained() {
		if slices.Contains(groups, "") {
			return &Refusal{c.about(sender, "groups", ""), "impersonating the empty string group is not allowed"}
		}
		for _, all := range []string{auth.AdminGroup, auth.ServersGroup} { // no constraint would hold for these
			if slices.Contains(groups, all) {
				return &Refusal{c.about(sender, "groups", all), "impersonating the " + all + " group is not allowed"}
			}
		}
		if len(groups) >= many && c.ask(ctx, c.about(sender, "groups", "*")) == nil {
			return nil
		}
	}
	for _, g := range groups {
		if err := c.ask(ctx, c.about(sender, "groups", g)); err != nil {
			return err
		}
	}
	return nil
}

func (c check) extra(ctx context.Context, sender auth.User, extra map[string][]string) error {
	values := 0
	for _, of := range extra {
		values += len(of)
	}
	if c.mode.constrained() && values > 0 {
		if err := validExtra(extra); err != nil {
			return &Refusal{c.about(sender, "userextras", ""), err.Error()}
		}
		everything := c.about(sender, "userextras", "*")
		everything.Subresource = "*"
		if values >= many && c.ask(ctx, everything) == nil {
			return nil
		}
	}
	for _, key := range slices.Sorted(maps.Keys(extra)) {
		for _, value := range extra[key] {
			a := c.about(sender, "userextras", value)
			a.Subresource = key
			if err := c.ask(ctx, a); err != nil {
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
