// Package structure holds the rules that the compiler does not check: imports, sizes, package comments, words, the
// references in pages, and that every test belongs to a tier.
//
// It has tests only. They parse the tree without building or type-checking it, and run in a few seconds. Each rule is
// one value with a name, a reason, a check, and a sample tree that breaks the rule. A rule that finds nothing in its
// sample fails too.
//
// To add a rule, add a value to rules. To make an exception, add it with its reason to the rule's table. If the reason
// is hard to write, change the code instead.
package structure
