Redis.silence_deprecations = true
