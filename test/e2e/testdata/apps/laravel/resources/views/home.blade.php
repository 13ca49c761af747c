<!doctype html>
<link rel="stylesheet" href="/build/{{ $assets['resources/css/app.css']['file'] }}">
<script src="/build/{{ $assets['resources/js/app.js']['file'] }}"></script>
<p>v1 key{{ substr(md5(config('app.key')), 0, 4) }} at {{ url('/') }}: {{ $count }} notes</p>
