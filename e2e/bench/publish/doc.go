// Command publish writes the results in bin/figures into the README and the pages of docs; make figures runs it.
//
// A page marks the place of a table with two lines:
//
//	<!-- figures: NAME -->
//	<!-- end of figures -->
//
// The newest result with a table of that name replaces the text between them, together with its command, commit and
// hardware. A table stays as it is if it has no result, or if figures.Result.Check refuses its newest one.
// Conformance runs are merged: each test counts with its newest outcome. The wide list shows its newest run.
package main
