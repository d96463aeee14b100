// Package keyadmin implements the operator's key ring commands: list, rotate, retire, trim
// and emergency revocation. Each command that changes a ring first builds a plan, which can
// be displayed, and then applies it.
//
// A ring is locked for one step at most, so keepers, other operators and Vault's
// auto-rotation may change it between any two requests. A ring is therefore reread before
// each write, and polled afterward until the write is visible. A write only ever adds a
// version or raises one of the key's minimum versions, so an interrupted command can be
// rerun to perform the remaining steps.
//
// Unlike a keeper, an Operator never initiates a change or waits for a step to become due.
//
// # List, rotate, retire and trim
//
// Start at [Operator] in keyadmin.go, and then read plan.go. [Operator.PlanRotate],
// [Operator.PlanRetire] and [Operator.PlanTrim] each return a [Plan], whose blockers say why it
// is not safe yet. [Operator.Apply] plans again before each write. list.go has [Operator.List].
//
// # Revocation
//
// A revocation has its own plan, because it must continue when Vault or Redis fails:
//
//  1. [Operator.PlanRevoke] (revokeplan.go) plans each ring's steps. suspects.go decides which
//     versions are to be revoked, and otherkids.go which other kids must be listed with them.
//  2. [Operator.Revoke] (revoke.go) adds the kids to the revocation lists, and has a ringRevoker
//     (ringrevoker.go) replace and delete each ring's versions in Vault.
//
// successors.go keeps concurrent revocations from revoking each other's new versions, and
// deadlines.go keeps Redis and Vault from using up each other's time.
//
// # Shared files
//
// state.go combines a ring in Vault with its metadata in Redis, and ringreads.go reads several
// rings for a revocation. othervault.go helps to list a Vault that the replicas may not use.
// step.go describes a write, lock.go locks a ring, and permissions.go finds the permissions that
// the operator's token lacks for a plan.
package keyadmin
