package health

import "time"

// ReasonRedirectLoop is the reason of a host whose redirects to HTTPS keep coming back.
const ReasonRedirectLoop = "RedirectLoop"

// RedirectLoop returns the check of such a host. It is advisory, because any client can claim to be a proxy.
func RedirectLoop(host Ref, since time.Time) Check {
	text := hostText(host) + " keeps redirecting requests to HTTPS that claim to use it already: if a CDN or " +
		"a load balancer is in front, let it connect with HTTPS, or list it in spec.router.trustedProxies; " +
		"this note ends 15 minutes after the last such request"
	host.Part = "redirects"
	check := newAdvisory(host, ReasonRedirectLoop, text, "").Check
	check.Since = sinceOfUsage(Degraded, Check{}, since)
	return check
}

// IsNote reports whether any visitor can cause a finding. It then neither changes a report's state nor sends an alert.
func (f *Finding) IsNote() bool { return f.Reason == ReasonRedirectLoop }
