// Package noderules names the condition by which an agent reports that its kernel lacks network rules or routes.
// The node stays Ready meanwhile, because the pods that need none of the missing rules still run.
package noderules

// Condition is the type of the condition. A Node has the condition only while rules are missing.
const Condition = "NetworkRulesFailed"
