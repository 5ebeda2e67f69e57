"""The project's settings and its command line."""

from django.conf import settings  # type: ignore[import]
from django.core.management import execute_from_command_line  # type: ignore[import]

settings.configure(
    INSTALLED_APPS=["stepd", "news"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "news.db"}},
    MAIL_API="http://127.0.0.1:8101/mails")
execute_from_command_line()
