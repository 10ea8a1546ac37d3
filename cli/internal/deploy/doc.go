// Package deploy brings the machines of a site to the state that the site's directory describes.
//
// It reads the directory (directory.go), observes the machines (observe.go), and shows the plan (deploy.go). Package
// plan makes every decision, and package remote runs every command. The rollout (rollout.go) keeps these rules:
//
//   - No machine changes before `holdfast check` has passed on all that are reachable, and a node has said what the
//     files would do to the cluster. Both come before the question. Success means that the definitions are in force (stage.go).
//   - All nodes reload before the first one restarts, so a node never starts with a secret that the others lack.
//   - One node restarts at a time, while the rest keeps a majority. It serves again before the next one restarts.
//   - All machines end with the new files or all with the old (trial.go). Each takes the change back by itself unless
//     it gets a confirmation, and none gets one before all nodes serve with the change.
//     After a rollback, dpkg and rpm still list the new version.
//   - Success means that the site has its data, survives its next boot, and can be reached again (proof.go). So the
//     confirmation also needs a write of each archive, and a machine whose store has moved never returns to the old one.
//   - Each machine records its unfinished work before it changes, so a run may end at any point.
//   - Through the uplink, the confirmation also needs each node's uplink and a new connection to each machine (uplink.go).
//     A release then crosses once, after the question, and checks the files again before any change (delivery.go).
//
// Unless the operator says so, it replaces neither a deployment that the directory does not know (lineage.go,
// history.go) nor an edited file (edits.go). A fetch copies those into the directory (origins.go, fetch.go).
// Deploy finalizes nothing, but a node raises a store below protocol.MinLevel by itself. So the plan refuses a later
// release for a running cluster that is not finalized (plan/program.go).
// Deploy changes no store, and only a restore creates one (restore.go).
//
// A campaign deploys several sites (many.go), and compare.go tells the fleet which sites are behind their directories.
package deploy
