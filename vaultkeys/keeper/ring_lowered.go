package keeper

import "signet/vaultkeys"

// checkLowered raises the alarm if kr undoes a retirement that the keeper has seen, whether or
// not the keeper can repeat that retirement. Call it before observing kr, which makes the keeper
// forget the higher minimum.
func (r *ring) checkLowered(kr *vaultkeys.KeyRead) {
	lowest := kr.Key.MinLive()
	if lowest != r.loweredTo {
		r.loweredTo = 0
	}

	// As in retirementFinal, every Vault node reports a minimum after one refresh interval.
	held, _ := r.observations.MinDecryption.HeldFor(lowest+1, kr.SentAt)
	// Replicas have alarms of their own for a key that was recreated or restored.
	_, lostVersions := r.observations.Latest.HeldFor(kr.Key.Latest+1, kr.SentAt)
	if held >= r.k.cfg.RefreshInterval && !lostVersions {
		r.alarmLowered(kr)
	}
}

// alarmLowered raises the alarm for kr's min_decryption_version, unless it has already done so.
func (r *ring) alarmLowered(kr *vaultkeys.KeyRead) {
	if r.loweredTo == kr.Key.MinLive() {
		return
	}
	r.loweredTo = kr.Key.MinLive()

	alarm := vaultkeys.Alarm{Ring: r.cfg.Name, Kind: vaultkeys.AlarmMinimumsLowered}
	r.log.Error(alarm.Finding().Problem, "alarm", alarm.Kind)
	r.k.cfg.Alarm(vaultkeys.RingEvent{Ring: alarm.Ring, Kind: alarm.Kind})
}
