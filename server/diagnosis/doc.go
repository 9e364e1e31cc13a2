// Package diagnosis finds out why an object does not work. holt why prints its result, and holt status lists it.
// The types of the result are in package holtapi.
//
// An examination follows the chain from an object to the cause, such as Deployment, pod, claim. Each verdict comes from the
// component that makes the real decision, so this package does not duplicate its rules. It only adds the next step.
//
//	placement       the scheduler's filters
//	rejected pods   the controller's plan, and the Event for the last pod that admission rejected
//	claims          the plan of the PersistentVolume controller
//	CSI volumes     CSINodes, VolumeAttachments, and the conditions of claims
//	disk images     the health of their VolumeCopies, and the usage that their nodes report
//	volume data     the nodes' disk reports, joined with the records by package volumedata
//	backups         the status that the leader writes to each claim, judged by package protection
//	devices         ResourceClaims and their classes, then the scheduler's allocator
//	containers      the statuses and Events that agents write
//	sites           the translation, the nodes' reports, the proxy's parser of password files
//	policies        the model that agents enforce
//	target ports    a connection from the pod's node
//	symptoms        package observed: failed traffic, lost pods, repeated warnings, shortages, and the edits before them
//
// # Symptoms before causes
//
// A list of causes is never complete, so an app is also judged by what happens to it (symptoms.go). A symptom that nothing
// explains becomes a finding that says so, with its evidence. Then level.go makes the findings agree with the state of the
// pods, and sums them up as a holtapi.Level. All callers share these steps, so they agree about every object.
//
// # Choosing the next step
//
// The code that finds a problem attaches a problem.Reason to its error, so its message can be reworded freely. The reason
// arrives in an Event's annotation, in a tag at the end of a container's waiting message, or directly from a controller's
// plan. reasonAdvice maps it to the next step. To cover a new problem, add a reason to internal/contract/cluster/problem and an entry
// to that map, and run make console, because the console's types list the reasons.
//
// Without a known reason, the message is matched against phrases. Those tables match only text that Holt does not choose:
// Kubernetes' reasons and messages, and errors from the kernel, registries and drivers. That includes the kernel's errors in a
// program's log (loghints.go).
//
// # Invariants
//
//   - A Diagnosis quotes an object only if Examiner.May allows it, and lists what it has left out. The scheduler's verdicts
//     belong to a pod. The ports and certificates of a site belong to its Ingress. The health and usage of a volume belong to
//     its claim.
//   - The nodes that have data for a claim's own volume belong to the claim. The rest of a disk report belongs to its Node.
//   - No next step erases data or starts a pod on an empty volume, unless it says so and leaves the choice to the user.
//   - When an object loses a conflict to one in another namespace, the winner is shown only if Examiner.May allows it. So a
//     cause that may mention a problem.Rival must pass through hideRival or conditionMessage.
//   - Log lines need the right to pods/log, and an edit needs the right to get its object.
//   - In a survey, a program's output is only in a Finding's Output and Log (output.go), so that an alert can leave it out.
//   - A problem is listed for one object only. The same finding in the diagnosis of another object is marked as Related.
//   - Every Finding has a next step. Its texts are single lines of printable characters.
//   - Code reads a Finding's Problem and ResolvesItself, never its texts. A next step begins with "wait" exactly when
//     ResolvesItself is set.
//   - A command contains only names that the API has validated.
//
// An Examiner is not safe for concurrent use.
package diagnosis
