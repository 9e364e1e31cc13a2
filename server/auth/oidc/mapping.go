package oidc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"k8s.io/apiserver/pkg/apis/apiserver"
	authenticationcel "k8s.io/apiserver/pkg/authentication/cel"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds/celguard"
)

const (
	// expressionTime bounds the processor time of all expressions for one token.
	expressionTime = time.Second
	credentialID   = "authentication.kubernetes.io/credential-id"
)

// mapping turns the verified claims of one issuer into a user.
type mapping struct {
	claims      apiserver.ClaimMappings
	rules       []apiserver.ClaimValidationRule
	expressions authenticationcel.CELMapper
}

// user maps the claims to a user. After an error, the user is incomplete and must be ignored.
func (m *mapping) user(c claims) (auth.User, error) {
	ctx, end := celguard.WithCPULimit(context.Background(), expressionTime, nil)
	defer end()
	user, err := m.evaluate(ctx, c)
	// Check the limit first, because an evaluation that was cut short fails with a less helpful error.
	if ctx.Err() != nil {
		return user, errors.New("evaluating the expressions took too long")
	}
	if err != nil {
		return user, err
	}
	if forbiddenName(user.Name) {
		return user, fmt.Errorf("the user name %q is reserved or malformed", user.Name)
	}
	user.Groups = append(slices.DeleteFunc(user.Groups, forbiddenName), auth.AuthenticatedGroup)
	return user, nil
}

// forbiddenName is true for the cluster's own names, and for names that would change in a forwarded request's header.
func forbiddenName(name string) bool {
	return strings.HasPrefix(name, "system:") || name != strings.TrimSpace(name) || strings.ContainsFunc(name, unicode.IsControl)
}

// evaluate applies the rules and mappings, and stops at the first error. The user is then incomplete and must be ignored.
func (m *mapping) evaluate(ctx context.Context, c claims) (user auth.User, err error) {
	if err := m.checkClaims(ctx, c); err != nil {
		return user, err
	}
	if user.Name, err = mappedString(ctx, c, m.claims.Username.Claim, m.expressions.Username); err != nil {
		return user, fmt.Errorf("user name: %w", err)
	}
	if user.Name == "" {
		return user, errors.New("the user name is empty")
	}
	user.Name = ptr.Deref(m.claims.Username.Prefix, "") + user.Name
	if user.UID, err = mappedString(ctx, c, m.claims.UID.Claim, m.expressions.UID); err != nil {
		return user, fmt.Errorf("uid: %w", err)
	}
	if user.Groups, err = m.groups(ctx, c); err != nil {
		return user, fmt.Errorf("groups: %w", err)
	}
	if user.Extra, err = m.extra(ctx, c); err != nil {
		return user, fmt.Errorf("extra: %w", err)
	}
	if rules := m.expressions.UserValidationRules; rules != nil {
		fields := map[string]any{"username": user.Name, "uid": user.UID, "groups": user.Groups, "extra": user.Extra}
		err = allTrue(rules.EvalUser(ctx, object(fields)))
	}
	return user, err
}

func (m *mapping) checkClaims(ctx context.Context, c claims) error {
	if verified, stated := c["email_verified"]; m.claims.Username.Claim == "email" && stated && verified != true {
		return errors.New("the email address is not verified")
	}
	for _, rule := range m.rules {
		if rule.Claim != "" && c[rule.Claim] != rule.RequiredValue {
			return fmt.Errorf("the claim %q must be %q", rule.Claim, rule.RequiredValue)
		}
	}
	if rules := m.expressions.ClaimValidationRules; rules != nil {
		return allTrue(rules.EvalClaimMappings(ctx, object(c)))
	}
	return nil
}

func (m *mapping) groups(ctx context.Context, c claims) ([]string, error) {
	name := m.claims.Groups.Claim
	if distributed, _ := c["_claim_names"].(map[string]any); distributed[name] != nil && c[name] == nil {
		return nil, errors.New("distributed claims are not supported: configure the issuer to include the groups in the token")
	}
	value, err := mapped(ctx, c, name, m.expressions.Groups)
	if err != nil {
		return nil, err
	}
	groups, ok := stringList(value)
	if !ok {
		return nil, errors.New("the value must be a string or a list of strings")
	}
	for i := range groups {
		groups[i] = ptr.Deref(m.claims.Groups.Prefix, "") + groups[i]
	}
	return groups, nil
}

func (m *mapping) extra(ctx context.Context, c claims) (map[string][]string, error) {
	extra := map[string][]string{}
	if id, _ := c["jti"].(string); id != "" {
		extra[credentialID] = []string{"JTI=" + id}
	}
	if m.expressions.Extra == nil {
		return extra, nil
	}
	results, err := m.expressions.Extra.EvalClaimMappings(ctx, object(c))
	if err != nil {
		return nil, err
	}
	for i, result := range results {
		values, ok := stringList(native(result.EvalResult))
		if !ok {
			return nil, fmt.Errorf("%s must be a string or a list of strings", m.claims.Extra[i].Key)
		}
		if len(values) > 0 {
			extra[m.claims.Extra[i].Key] = values
		}
	}
	return extra, nil
}

// mapped returns the value of the claim or of the expression. Without either it returns the empty string.
func mapped(ctx context.Context, c claims, claim string, expression authenticationcel.ClaimsMapper) (any, error) {
	switch {
	case claim != "":
		return c[claim], nil
	case expression == nil:
		return "", nil
	}
	result, err := expression.EvalClaimMapping(ctx, object(c))
	if err != nil {
		return nil, err
	}
	return native(result.EvalResult), nil
}

func mappedString(ctx context.Context, c claims, claim string, expression authenticationcel.ClaimsMapper) (string, error) {
	value, err := mapped(ctx, c, claim, expression)
	s, ok := value.(string)
	if err == nil && !ok {
		err = errors.New("the value is missing, or is not a string")
	}
	return s, err
}
