# contrib/release: ./dev release and ./dev publish, and the workflows that call ./dev
EXTRA_DIST += contrib/release/build contrib/release/publish contrib/release/try-image SECURITY.md
EXTRA_DIST += .github/workflows/nightly.yml .github/workflows/release.yml .github/workflows/test.yml
EXTRA_DIST += .github/workflows/pages.yml .github/ISSUE_TEMPLATE/bug_report.yml
