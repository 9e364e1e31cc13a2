// Package fielddiff has the form of a changed field, which plans, the history and the console all report.
// It also turns a field's values into text, because servers shorten long values in the same way as commands do.
package fielddiff
