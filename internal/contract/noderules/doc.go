// Package noderules names the condition by which an agent reports that its kernel lacks network rules or routes.
package noderules

// Condition is the type of the condition. A Node has the condition only while rules are missing.
const Condition = "NetworkRulesFailed"
