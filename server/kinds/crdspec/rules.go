package crdspec

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel/model"
	"k8s.io/apimachinery/pkg/util/validation/field"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/server/kinds/celguard"
)

// Kubernetes' limits on the estimated cost of one expression, and of all expressions of a schema.
const (
	maxRuleCost   = 1e7
	maxSchemaCost = 1e8
)

// ruleChecker compiles the CEL rules of one schema. Costs are floats, so their products do not overflow.
type ruleChecker struct {
	*report
	total float64
}

// ruleScope is what the ancestors of a node mean for its rules.
type ruleScope struct {
	path *field.Path
	root bool
	// count is how often the node can occur in an object, unless an ancestor is unbounded.
	count     float64
	unbounded bool
	// uncorrelated is the outermost list whose items cannot be matched with their old values, or nil.
	uncorrelated *field.Path
}

func (sc ruleScope) child(path *field.Path, maxCount *int64) ruleScope {
	sc.path = path
	sc.root = false
	sc.unbounded = sc.unbounded || maxCount == nil
	sc.count = min(sc.count*float64(max(ptr.Deref(maxCount, 1), 0)), math.MaxInt64)
	return sc
}

// NewRules compiles the CEL rules of a valid schema. It returns nil, and leaves CEL unused, for a schema without rules.
func NewRules(s *structural.Structural) (*cel.Validator, error) {
	// Environment returns the same result on every call, so a later node cannot overwrite an error with nil.
	var err error
	visitor := structural.Visitor{Structural: func(node *structural.Structural) (changed bool) {
		if len(node.XValidations) > 0 {
			_, err = celguard.Environment() // installs the guards before NewValidator compiles the rules
		}
		return false
	}}
	visitor.Visit(s)
	if err != nil {
		return nil, err
	}
	return cel.NewValidator(s, true, celconfig.PerCallLimit), nil
}

func checkRules(r *report, s *structural.Structural, path *field.Path) {
	c := &ruleChecker{report: r}
	c.node(s, ruleScope{path: path, root: true, count: 1})
	c.limit(path, "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema", c.total, maxSchemaCost)
}

func (c *ruleChecker) node(s *structural.Structural, sc ruleScope) {
	if len(s.XValidations) > 0 {
		c.compile(s, sc)
	}
	bounds := ptr.Deref(s.ValueValidation, structural.ValueValidation{})
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		c.node(ptr.To(s.Properties[name]), sc.child(sc.path.Child("properties").Key(name), ptr.To[int64](1)))
	}
	if more := s.AdditionalProperties; more != nil && more.Structural != nil {
		c.node(more.Structural, sc.child(sc.path.Child("additionalProperties"), bounds.MaxProperties))
	}
	if s.Items != nil {
		if ptr.Deref(s.XListType, "") != "map" {
			sc.uncorrelated = cmp.Or(sc.uncorrelated, sc.path)
		}
		c.node(s.Items, sc.child(sc.path.Child("items"), bounds.MaxItems))
	}
}

// compile compiles the rules of one schema node, and adds up their cost. It records every failure as a validation error in
// c. An invalid rule does not stop the others from being checked.
func (c *ruleChecker) compile(s *structural.Structural, sc ruleScope) {
	path := sc.path.Child("x-kubernetes-validations")
	env, err := celguard.Environment()
	if err != nil {
		c.invalid(path, field.OmitValueType{}, err.Error())
		return
	}
	declType := model.SchemaDeclType(s, sc.root || s.XEmbeddedResource)
	results, err := cel.Compile(s, declType, celconfig.PerCallLimit, env, cel.NewExpressionsEnvLoader())
	if err != nil {
		c.invalid(path, field.OmitValueType{}, err.Error())
		return
	}
	for i, result := range results {
		rule := s.XValidations[i]
		at := path.Index(i)
		c.checkRuleFields(rule, s, at)
		switch {
		case result.Error != nil:
			c.invalid(at.Child("rule"), rule.Rule, result.Error.Detail)
		case result.MessageExpressionError != nil:
			c.invalid(at.Child("messageExpression"), rule.MessageExpression, result.MessageExpressionError.Detail)
		case result.UsesOldSelf && sc.uncorrelated != nil:
			c.invalid(at.Child("rule"), rule.Rule, "oldSelf cannot be used on the uncorrelatable portion of the schema within "+sc.uncorrelated.String())
		case !result.UsesOldSelf && rule.OptionalOldSelf != nil:
			c.invalid(at.Child("optionalOldSelf"), *rule.OptionalOldSelf, "may not be set if oldSelf is not used in rule")
		}
		if sc.unbounded {
			sc.count = float64(result.MaxCardinality) // as many as fit into a request
		}
		cost := float64(result.MaxCost) * sc.count
		messageCost := float64(result.MessageExpressionMaxCost)
		c.limit(at.Child("rule"), "estimated rule cost", cost, maxRuleCost)
		c.limit(at.Child("messageExpression"), "estimated messageExpression cost", messageCost, maxRuleCost)
		c.total += cost + messageCost
	}
}

// checkRuleFields checks the parts of a rule that the compiler does not look at.
func (c *ruleChecker) checkRuleFields(rule apiextensionsv1.ValidationRule, s *structural.Structural, path *field.Path) {
	text := strings.TrimSpace(rule.Rule)
	message := strings.TrimSpace(rule.Message)
	switch {
	case text == "":
		c.add(field.Required(path.Child("rule"), "rule is not specified"))
	case message == "" && rule.Message != "":
		c.invalid(path.Child("message"), rule.Message, "must be non-empty if specified")
	case strings.ContainsAny(message, "\r\n"):
		c.invalid(path.Child("message"), rule.Message, "must not contain line breaks")
	case message == "" && strings.ContainsAny(text, "\r\n"):
		c.add(field.Required(path.Child("message"), "message must be specified if rule contains line breaks"))
	}
	c.oneOf(path.Child("reason"), string(ptr.Deref(rule.Reason, "")), "FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired")
	if rule.FieldPath != "" {
		if _, _, err := cel.ValidFieldPath(rule.FieldPath, s); err != nil {
			c.invalid(path.Child("fieldPath"), rule.FieldPath, "must be a valid path")
		}
	}
}

func (c *ruleChecker) limit(path *field.Path, what string, cost, budget float64) {
	factor := "more than 100x"
	switch times := cost / budget; {
	case times <= 1:
		return
	case times < 1.5:
		factor = fmt.Sprintf("%fx", times)
	case times <= 100:
		factor = fmt.Sprintf("%.1fx", times)
	}
	c.add(field.Forbidden(path, what+" exceeds budget by factor of "+factor+
		" (try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)"))
}
