// Package plan makes the decisions of `holdfast deploy`. It is pure: it gets what the site's directory wants
// ([Member], [Release]) and what was observed on each machine ([Machine]), and it touches neither.
//
//   - [New] says what differs, and what forbids a deployment (plan.go, program.go, identity.go, files.go).
//   - An [Outlook] says what the plan does to the streams, and [Plan.Objection] whether that stops it (outlook.go).
//   - [Plan.Harms] applies the rules of a reload to all members at once (harms.go).
//   - The plan's text describes the site once (site.go), and then the steps of each machine (text.go).
//   - [NextRestart] says which member may restart now, and [Unhealthy] what the site still waits for (health.go).
//   - The checks that the site keeps its data run on the observed machines, and again on the changed ones (durability.go).
//   - A [Record] on each machine tells deployed files from edited ones, and remembers unfinished work (record.go).
//   - A [History] tells the deployments that the directory knows from those that it would undo (lineage.go).
//   - A [Trial] is the time in which a machine can take a change back (trial.go).
package plan
