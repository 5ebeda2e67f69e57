from django.db import migrations, models  # type: ignore[import]

from stepd.django import CreateTables


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel("Reader", [
            ("email", models.EmailField(primary_key=True, serialize=False))]),
        CreateTables("news")]
