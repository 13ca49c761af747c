package externalsecret

import (
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/cluster/reload"
	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state"
)

// component is the source of Events.
const component = "external-secrets"

// retryBackoff starts low, because Pods may be waiting for a store that the same commit starts.
var retryBackoff = backoff.Exponential{First: 2 * time.Second, Max: 2 * time.Minute}

// result is the outcome of a refresh.
type result struct {
	reason  string         // of the Ready condition
	fetched bool           // the store has responded to every request
	secret  *corev1.Secret // the new target; nil if it stays as it is, or is deleted
	err     error          // safe to show
}

var readyMessages = map[string]string{
	esapi.ReasonSecretSynced:   "the Secret has the store's values",
	esapi.ReasonSecretDeleted:  "the store has no values, so there is no Secret",
	esapi.ReasonSecretDeclared: "the repository declares the Secret, so nothing is fetched",
	esapi.ReasonNoTarget:       "creationPolicy is None, so nothing is fetched",
}

// record writes the result of a refresh: the Secret, the rollouts that it causes, and the statuses.
func (t *task) record(tx *state.Txn, r result, now time.Time) {
	e := t.ExternalSecret.DeepCopy()
	e.Status.SyncedResourceVersion, e.Status.StoreVersion = t.version, t.storeVersion
	ready := metav1.Condition{Status: metav1.ConditionTrue, Reason: r.reason, Message: readyMessages[r.reason]}
	if r.err != nil {
		ready.Status, ready.Message = metav1.ConditionFalse, r.err.Error()
		t.scheduleRetry(&e.Status, now)
		if ready.Message != t.Ready().Message {
			event.For(tx, e, component, now).Warning("UpdateFailed", ready.Message)
		}
	} else {
		e.Status.Failures, e.Status.RetryTime = 0, nil
	}
	if r.err == nil && r.fetched {
		e.Status.RefreshTime = new(metav1.NewTime(now.Truncate(time.Second)))
		t.writeSecret(tx, r.secret, now)
	}
	setReady(&e.Status.Conditions, ready, e.Generation, now)
	tx.SetStatus(e)
	t.recordStore(tx, r, now)
}

func (t *task) scheduleRetry(status *esapi.ExternalSecretStatus, now time.Time) {
	if t.Status.SyncedResourceVersion != t.version || t.Status.StoreVersion != t.storeVersion {
		status.Failures = 0
	}
	status.Failures++
	delay := retryBackoff.Delay(int(status.Failures))
	if interval := t.interval(); interval > 0 {
		delay = min(delay, interval)
	}
	status.RetryTime = new(metav1.NewTime(now.Add(delay).Truncate(time.Second)))
}

func setReady(conditions *[]metav1.Condition, ready metav1.Condition, generation int64, now time.Time) {
	ready.Type, ready.ObservedGeneration = addon.ConditionReady, generation
	ready.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
	apimeta.SetStatusCondition(conditions, ready)
}

// writeSecret replaces the target with want, or deletes it if want is nil.
func (t *task) writeSecret(tx *state.Txn, want *corev1.Secret, now time.Time) {
	switch {
	case want == nil && t.secret == nil:
		return
	case want == nil:
		tx.Delete(t.secret)
	case t.secret == nil:
		tx.Create(want.DeepCopy())
	default:
		want = want.DeepCopy()
		want.ResourceVersion = t.secret.ResourceVersion
		tx.Update(want)
	}
	// The first value restarts nothing. New Pods have waited for it, and those of a rebuilt cluster already have it.
	isFirst := t.secret == nil && (t.Status.RefreshTime == nil || t.Ready().ObservedGeneration != t.Generation)
	if !isFirst && reload.OnSecretChange(tx, t.secret, want) {
		message := "the values of Secret " + t.TargetName() + " have changed"
		event.For(tx, t.ExternalSecret, component, now).Normal("Updated", message)
	}
}

// recordStore sets the store's condition, if the refresh has shown whether the store works.
func (t *task) recordStore(tx *state.Txn, r result, now time.Time) {
	ready := metav1.Condition{Status: metav1.ConditionTrue, Reason: "Valid"}
	if failure, ok := errors.AsType[*secretstore.UnavailableError](r.err); ok {
		ready = metav1.Condition{Status: metav1.ConditionFalse, Reason: "Unavailable", Message: failure.Reason}
	} else if !r.fetched {
		return
	}
	if stored, ok := getStore(tx, storeKey(t.ExternalSecret)); ok {
		stored = stored.DeepCopyObject().(object.Object)
		setReady(&esapi.AsSecretStore(stored).Status.Conditions, ready, stored.GetGeneration(), now)
		tx.SetStatus(stored)
	}
}
