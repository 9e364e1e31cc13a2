// Command gates runs the long tests, and keeps the record of when each last passed. Run it in the root of the repository.
//
//	gates show         print the record, and which gates the changes since their last pass affect
//	gates names        print the names of all gates as a JSON array, for the nightly workflow
//	gates run [NAME]   run a gate, all parts of one, or a set; without a name, the gate that has waited longest
//
// list.txt defines each gate as a name and arguments for make. passed.txt has a line for each gate that has passed.
// sets.txt groups the gates into areas, and names those for a release. paths.txt says which gates depend on which files.
// With -record FILE before the command, a gate that runs in a second clone writes to the passed.txt of the first.
//
// A line stands for one whole run at one commit. So a gate starts only in a checkout without changes, it gets none of the
// variables that select or shorten tests, and it records nothing if the checkout changes while it runs.
package main
