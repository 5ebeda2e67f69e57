from django.db import migrations, models  # type: ignore[import]

from stepd.django import CreateTables


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel("Reader", [
            ("id", models.BigAutoField(primary_key=True)),
            ("email", models.EmailField(unique=True))]),
        CreateTables("news")]
